-- Runs the program in ARGV[1] and returns what came of it, as one line of ASCII. This text runs
-- unchanged here and in Redis. It sorts keys, because Lua leaves the order of `pairs` open.

local function escape(byte)
  return string.format('\\%03d', byte:byte())
end

local function show(value, depth)
  local kind = type(value)
  if kind == 'string' then
    return '"' .. value:gsub('[%c"\\\128-\255]', escape) .. '"'
  elseif kind == 'number' then
    return value ~= value and 'nan' or string.format('%.17g', value)
  elseif kind == 'boolean' then
    return tostring(value)
  elseif kind ~= 'table' or depth > 5 then
    return kind
  end
  local items, fields = {}, {}
  for index, item in ipairs(value) do
    items[index] = show(item, depth + 1)
  end
  for key, item in pairs(value) do
    if not items[key] then
      fields[#fields + 1] = show(key, depth + 1) .. '=' .. show(item, depth + 1)
    end
  end
  table.sort(fields)
  for _, field in ipairs(fields) do
    items[#items + 1] = field
  end
  return '{' .. table.concat(items, ',') .. '}'
end

local function report(succeeded, ...)
  local values, shown = {...}, {succeeded and 'returns' or 'raises'}
  for index = 1, select('#', ...) do
    shown[index + 1] = show(values[index], 1)
  end
  return table.concat(shown, ' ')
end

local program, mistake = loadstring(ARGV[1], '@p')
if not program then
  return 'refuses ' .. show(mistake, 1)
end
return report(pcall(program))
