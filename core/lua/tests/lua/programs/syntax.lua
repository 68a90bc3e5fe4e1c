x x
--> refuses "p:1: '=' expected near 'x'"

return 1 +
--> refuses "p:1: unexpected symbol near '<eof>'"

local 1 = 2
--> refuses "p:1: '<name>' expected near '1'"

if true then
local a = 1
else
--> refuses "p:3: 'end' expected (to close 'if' at line 1) near '<eof>'"

for i = 1 do end
--> refuses "p:1: ',' expected near 'do'"

for i do end
--> refuses "p:1: '=' or 'in' expected near 'do'"

for a, b = 1, 2 do end
--> refuses "p:1: 'in' expected near '='"

break
--> refuses "p:1: no loop to break near '<eof>'"

while true do local f = function() break end end
--> refuses "p:1: no loop to break near 'end'"

return 1 return 2
--> refuses "p:1: '<eof>' expected near 'return'"

local function f() return ... end
--> refuses "p:1: cannot use '...' outside a vararg function near '...'"

local function f(a, 1) end
--> refuses "p:1: <name> or '...' expected near '1'"

local function f(..., a) end
--> refuses "p:1: ')' expected near ','"

return "abc
--> refuses "p:1: unfinished string near '<eof>'"

return 'a\tb
c'
--> refuses "p:1: unfinished string near ''a\009b'"

return '\300'
--> refuses "p:1: escape sequence too large near '''"

return [[abc
--> refuses "p:1: unfinished long string near '<eof>'"

--[==[ abc ]]
return 1
--> refuses "p:2: unfinished long comment near '<eof>'"

return [=x
--> refuses "p:1: invalid long string delimiter near '[='"

return [[ a [[ b ]] ]]
--> refuses "p:1: '<eof>' expected near ']'"

return 1..2
--> refuses "p:1: malformed number near '1..2'"

return 0x
--> refuses "p:1: malformed number near '0x'"

return 3e
--> refuses "p:1: malformed number near '3e'"

return 12abc
--> refuses "p:1: malformed number near '12abc'"

return @
--> refuses "p:1: unexpected symbol near '@'"

return a ~ b
--> refuses "p:1: '<eof>' expected near '~'"

local f = type
(f)(1)
--> refuses "p:2: ambiguous syntax (function call x new statement) near '('"

(a) = 1
--> refuses "p:1: syntax error near '='"

a.b:c = 1
--> refuses "p:1: function arguments expected near '='"

a, f() = 1, 2
--> refuses "p:1: syntax error near '='"

return {1, 2
3}
--> refuses "p:2: '}' expected (to close '{' at line 1) near '3'"

return (1
, 2)
--> refuses "p:2: ')' expected (to close '(' at line 1) near ','"

return 1 "text\65"
--> refuses "p:1: '<eof>' expected near '\034textA\034'"

local a = 1;; return a
--> refuses "p:1: unexpected symbol near ';'"

goto done
--> refuses "p:1: '=' expected near 'done'"

return 0x10, 0XfF, 1e2, .5, 5., 3E-2, 1e+308, 1e309, 0x1p4, 007
--> returns 16 255 100 0.5 5 0.029999999999999999 1e+308 inf 16 7

return '\a\b\f\n\r\t\v\\\"\'\0\65\0651\q\x41', "a\
b"
--> returns "\007\008\012\010\013\009\011\092\034'\000AA1qx41" "a\010b"

return [[
first
second]], [==[a]]b]=]c]==], #[[]] --[[ comment ]] -- rest
--> returns "first\010second" "a]]b]=]c" 0

return 2 ^ 3 ^ 2, -2 ^ 2, 2 ^ -1, not 1 == 2, 1 .. 2 .. 3, 1 + 2 .. 3 + 4, -3 % 5, #'ab' + 1
--> returns 512 -4 0.5 false "123" "37" 2 3

return loadstring('return ' .. ('('):rep(300) .. '1' .. (')'):rep(300), '=deep')
--> returns nil "deep:1: chunk has too many syntax levels"

return loadstring('return ' .. ('{'):rep(150) .. ('}'):rep(150)) ~= nil
--> returns true

return loadstring(('local a '):rep(201), '=many')
--> returns nil "many:1: main function has more than 200 local variables"

return loadstring('return type(' .. ('1,'):rep(260) .. '1)') == nil
--> returns true

local a, b = {}, {}
for i = 1, 61 do a[i] = 'v' .. i end
return loadstring('local ' .. table.concat(a, ',') .. ' return function() return ' .. table.concat(a, '+') .. ' end', '=up')
--> returns nil "up:1: function at line 1 has more than 60 upvalues"

return loadstring('return 0' .. ('+1'):rep(5000))()
--> returns 5000

return #loadstring('return {' .. ('1,'):rep(1234) .. 'unpack({1, 2, 3})}')()
--> returns 1237

local a = {}
for i = 1, 600 do a[i] = 'k' .. i .. '=' .. i .. '.5' end
return loadstring('local t = {' .. table.concat(a, ',') .. '} return t.k600 + 0.25, ("x"):upper()')()
--> returns 600.75 "X"

return loadstring('\27Lua', '=binary')
--> returns nil "binary:1: unexpected symbol near 'char(27)'"

return loadstring('x = ' .. ('long '):rep(30) .. '=')
--> returns nil "[string \034x = long long long long long long long long long long long long...\034]:1: '=' expected near 'long'"

return pcall(loadstring('error("here")\n-- more'))
--> returns false "[string \034error(\034here\034)...\034]:1: here"

local parts, at = {'return ', 4, '2'}, 0
return load(function() at = at + 1 return parts[at] end)()
--> returns 42
