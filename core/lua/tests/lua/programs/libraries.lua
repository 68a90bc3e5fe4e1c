local t = {1, 2}
table.insert(t, 3) table.insert(t, 1, 0) table.insert(t, 9, 9)
return t
--> returns {0,1,2,3,9=9}

local t = {1, 2}
table.insert(t, -1, 'x')
return t
--> returns {-1="x",2=1,3=2}

table.insert({}, 1, 2, 3)
--> raises "p:1: wrong number of arguments to 'insert'"

local t = {1, 2, 3, 4}
return table.remove(t), table.remove(t, 1), {table.remove(t, 9)}, {table.remove({})}, t
--> returns 4 1 {} {} {2,3}

return table.concat({1, 'a', 2.5}, ', '), table.concat({}, 'x'), table.concat({1, 2, 3}, '', 2, 3)
--> returns "1, a, 2.5" "" "23"

return table.concat({1, {}, 3})
--> raises "p:1: invalid value (table) at index 2 in table for 'concat'"

return table.getn({1, 2}), table.maxn({1, [7.5] = 1}), pcall(table.setn, {}, 1)
--> returns 2 7.5 false "'setn' is obsolete"

local n = 0
return table.foreach({a = 1}, function(k, v) return k .. v end), table.foreachi({5, 6}, function(i, v) n = n + i * v end), n
--> returns "a1" nil 17

local t = {5, 3, 9, 1, 1, 8, 2}
table.sort(t)
local u = {'b', 'a', 'C'}
table.sort(u, function(a, b) return a > b end)
return t, u
--> returns {1,1,2,3,5,8,9} {"b","a","C"}

local t = {}
for i = 1, 30 do t[i] = i end
table.sort(t, function(a, b) return a % 3 < b % 3 end)
return t
--> returns {30,18,12,21,27,24,9,15,6,3,22,4,7,28,25,16,19,1,10,13,29,26,2,8,20,11,23,17,14,5}

table.sort({1, 2, 3, 4, 5}, function() return true end)
--> raises "p:1: invalid order function for sorting"

table.sort({1, 'a', 2})
--> raises "attempt to compare string with number"

local m = {__lt = function(a, b) return a[1] < b[1] end}
local t = {setmetatable({2}, m), setmetatable({1}, m)}
table.sort(t)
return t
--> returns {{1},{2}}

return math.floor(-0.5), math.ceil(-0.5), math.abs(-3), math.max(1, 3, 2), math.min(2, '1'), math.fmod(-7, 3), math.sqrt(2), math.huge, math.pi
--> returns -1 -0 3 3 1 -1 1.4142135623730951 inf 3.1415926535897931

return {math.modf(-3.5)}, {math.frexp(10)}, math.ldexp(1, 1024), math.pow(2, 10), math.log10(1000), math.deg(math.pi), math.rad(90), math.log(0), math.sqrt(-1)
--> returns {-3,-0.5} {0.625,4} inf 1024 3 180 1.5707963267948966 -inf nan

return tostring(math.sin(1)), tostring(math.exp(1)), tostring(math.atan2(1, 2)), tostring(math.tanh(0.5)), 10 ^ 15, 10 ^ -2
--> returns "0.8414709848079" "2.718281828459" "0.46364760900081" "0.46211715726001" 1000000000000000 0.01

math.randomseed(42)
return math.random(), math.random(100), math.random(-5, 5), pcall(math.random, 0)
--> returns 0.74452500033403046 35 -4 false "bad argument #1 to '?' (interval is empty)"

return math.max()
--> raises "p:1: bad argument #1 to 'max' (number expected, got no value)"

return math.pow()
--> raises "p:1: bad argument #2 to 'pow' (number expected, got no value)"

return bit.tobit(2 ^ 32 + 5), bit.tobit(2.5), bit.bnot(0), bit.band(12, 10, 8), bit.bor(1, 2), bit.bxor(-1, 5), bit.bswap(1)
--> returns 5 2 -1 8 3 -6 16777216

return bit.lshift(1, 31), bit.lshift(1, 33), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.rol(-2, 1), bit.ror(1, 1)
--> returns -2147483648 2 15 -4 -3 -2147483648

return bit.tohex(255), bit.tohex(255, -4), bit.tohex(-1, 99), bit.tohex(1, 0), pcall(bit.band, 1, 'x')
--> returns "000000ff" "00FF" "ffffffff" "" false "bad argument #2 to '?' (number expected, got string)"

return struct.pack('>I2<i4bB', 258, -2, -1, 255), struct.pack('>fd', 1.5, -2), struct.pack('sc2c0x', 'a', 'bcd', 'ef'), struct.pack('!4bi', 1, 2)
--> returns "\001\002\254\255\255\255\255\255" "?\192\000\000\192\000\000\000\000\000\000\000" "a\000bcef\000" "\001\000\000\000\002\000\000\000"

return struct.unpack('>hHi3l', '\255\254\255\254\128\0\0\255\255\255\255\255\255\255\255')
--> returns -2 65534 -8388608 -1 16

return struct.unpack('Bc0s', 'x\2abcd\0', 2)
--> returns "ab" "cd" 8

return struct.size('!bd'), struct.size('i16c3x'), pcall(struct.size, 's')
--> returns 16 20 false "bad argument #1 to '?' (option 's' has no fixed size)"

return struct.unpack('i', 'abc')
--> raises "p:1: bad argument #2 to 'unpack' (data string too short)"

return struct.unpack('b', 'a', 0)
--> raises "p:1: bad argument #3 to 'unpack' (offset must be 1 or greater)"

return struct.unpack('>', 'a', -1)
--> raises "p:1: bad argument #2 to 'unpack' (data string too short)"

return struct.unpack('c0', 'a')
--> raises "p:1: format 'c0' needs a previous size"

return struct.unpack('s', 'a')
--> raises "p:1: unfinished string in data"

return struct.pack('i33', 1)
--> raises "p:1: integral size 33 is larger than limit of 32"

return struct.pack('!3', 1)
--> raises "p:1: alignment 3 is not a power of 2"

return struct.pack('z')
--> raises "p:1: bad argument #1 to 'pack' (invalid format option 'z')"

return struct.pack('c5', 'a')
--> raises "p:1: bad argument #3 to 'pack' (string too short)"

return struct.pack('ii', 1)
--> raises "p:1: bad argument #3 to 'pack' (number expected, got nil)"

return struct.size('c99999999999')
--> raises "p:1: integral size overflow"
