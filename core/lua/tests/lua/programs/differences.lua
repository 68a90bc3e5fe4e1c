-- `pairs` takes the array first, and then the keys in the order of their arrival.
-- Here: returns "{\034one\034:1,\034two\034:2,\034three\034:3,\034four\034:4}"
return cjson.encode({one = 1, two = 2, three = 3, four = 4})
--> returns "{\034one\034:1,\034four\034:4,\034three\034:3,\034two\034:2}"

-- There is one NaN, because processors disagree about its sign.
-- Here: returns "-nan"
return tostring(tonumber('nan'))
--> returns "nan"

-- Lua 5.1 keeps 0 and -0 as one constant of a function.
-- Here: returns 0 -0
return 0, -0
--> returns 0 0

-- An object shows its number in place of an address.
-- Here: returns true
return tostring({}):match('^table: 0x0000') ~= nil
--> returns false

-- Powers and functions such as `exp` come from `libm`, whose last bit can differ.
-- Here: returns 2.7182818284590455
return math.exp(1)
--> returns 2.7182818284590451

-- There is no bytecode, because nothing could load it.
-- Here: raises "p:3: unable to dump given function"
return #string.dump(function() end) > 0
--> returns true

-- An error of the reader passes through `load`.
-- Here: raises "reader"
return load(function() error('reader', 0) end)
--> returns nil "reader"

-- MessagePack nests at most 1,000 deep, as JSON does.
-- Here: raises "p:3: stack overflow (in function mp_decode_to_lua_array)"
return type(cmsgpack.unpack(('\145'):rep(1001) .. '\1'))
--> returns "table"

-- `cjson` nests at most 1,000 deep, whatever its settings say.
-- Here: raises "p:5: Found too many nested data structures (1001) at character 1001"
local json = cjson.new()
json.decode_max_depth(2000)
return type(json.decode(('['):rep(1001) .. (']'):rep(1001)))
--> returns "table"

-- The count of `string.rep` is not cut to 32 bits.
-- Here: Exceeded(Memory)
return ('x'):rep(2 ^ 32 + 1)
--> returns "x"

-- Redis's internal handler of errors and the credits of `cmsgpack` are absent.
-- Here: returns "nil" "nil"
return type(rawget(_G, '__redis__err__handler')), type(cmsgpack._COPYRIGHT)
--> returns "function" "string"

-- In a table with holes, `#` may find another border once keys have been removed.
-- Here: returns 8
local t = {3, 7, 9}
t[5] = 1
t[4] = 1
table.remove(t)
t[8] = 1
return #t
--> returns 4

-- `%#g` keeps its zeros when it rounds up to a power of ten. The C library of Redis drops them.
-- Here: returns "1.0000000000000e+14"
return ('%#.14g'):format(99999999999999.5)
--> returns "1.e+14"
