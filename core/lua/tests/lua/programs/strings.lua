return ('hello'):sub(2, -2), ('hello'):sub(-3), ('hello'):sub(0), ('hello'):sub(4, 2), ('hello'):sub(-99, 99), string.sub(12345, 2.9, 3)
--> returns "ell" "llo" "hello" "" "hello" "23"

return {('abc'):byte(1, -1)}, {('abc'):byte(0)}, {('abc'):byte(-1)}, {('abc'):byte(9)}, string.char(0, 255), string.char()
--> returns {97,98,99} {} {99} {} "\000\255" ""

return string.char(256)
--> raises "p:1: bad argument #1 to 'char' (invalid value)"

return ('x'):rep(9000):byte(1, -1)
--> raises "p:1: stack overflow (string slice too long)"

return ('aB\200'):upper(), ('aB'):lower(), ('abc'):reverse(), ('a\0'):len(), ('ab'):rep(2), ('ab'):rep(-1)
--> returns "AB\200" "ab" "cba" 2 "abab" ""

return {('a.b'):find('.', 1, true)}, {('abc'):find('')}, {('abc'):find('', 9)}, {('abc'):find('c', -1)}, {('a\0b'):find('\0b')}, ('abc'):find('d')
--> returns {2,2} {1,0} {4,3} {3,3} {2,3} nil

return ('key = value'):find('(%w+)%s*=%s*(%w+)')
--> returns 1 11 "key" "value"

return ('  trim  '):match('^%s*(.-)%s*$'), ('abc'):match('()b()'), ('a^b$c'):match('a^b$c')
--> returns "trim" 2 "a^b$c"

return ('f(a(b)c)d'):match('%b()'), ('THE (quick) fox'):match('%f[%a]%l+'), ('say "hi" now'):match('(["\'])(.-)%1')
--> returns "(a(b)c)" "quick" "\034" "hi"

return ('a-]b'):match('[]-]+'), ('a-z'):match('[a-]+'), ('^x'):match('[x^]+'), ('a1_'):match('[^%a]+'), ('\0'):match('%z'), ('+'):match('[%+-%-]')
--> returns "-]" "a-" "^x" "1_" "\000" "+"

return ('aaa'):match('(a*)(a)'), ('aaa'):match('(a-)(a)$'), ('ab'):match('((a)(b))')
--> returns "aa" "aa" "ab" "a" "b"

return ('a'):match('%')
--> raises "p:1: malformed pattern (ends with '%')"

return ('a'):match('[a')
--> raises "p:1: malformed pattern (missing ']')"

return ('a'):match('(a')
--> raises "p:1: unfinished capture"

return ('a'):match('a)')
--> raises "p:1: invalid pattern capture"

return ('a'):match('%1')
--> raises "p:1: invalid capture index"

return ('a'):match('%b(')
--> raises "p:1: unbalanced pattern"

return ('a'):match('%fa')
--> raises "p:1: missing '[' after '%f' in pattern"

return ('a'):match(('()'):rep(33))
--> raises "p:1: too many captures"

local r = {}
for k, v in ('a=1, b=2'):gmatch('(%w+)=(%w+)') do r[k] = v end
for w in ('^ab'):gfind('^?%a*') do r[#r + 1] = w end
return r
--> returns {"^ab","","a"="1","b"="2"}

return {('hello'):gsub('l', '%0%0')}, {('abc'):gsub('', '-')}, {('abc'):gsub('%w*', 'x')}, {('aaa'):gsub('^a', 'b')}, {('aaa'):gsub('a', 5, 2)}
--> returns {"hellllo",2} {"-a-b-c-",4} {"xx",2} {"baa",1} {"55a",2}

return {('a b'):gsub('(%w) (%w)', '%2 %1 %% %x')}, {('ab'):gsub('()', '%1')}, ('a'):gsub('a', '%')
--> returns {"b a % x",1} {"1a2b3",3} "\000" 1

return ('$a $b $c'):gsub('%$(%w)', {a = 1, b = false})
--> returns "1 $b $c" 3

return ('ab'):gsub('.', setmetatable({}, {__index = function(_, k) return k:upper() end}))
--> returns "AB" 2

return ('abc'):gsub('.', function(c) if c ~= 'b' then return (c:gsub('.', '%0%0')) end end)
--> returns "aabcc" 3

return ('a'):gsub('a', '%2')
--> raises "p:1: invalid capture index"

return ('a'):gsub('a', function() return {} end)
--> raises "p:1: invalid replacement value (a table)"

return ('a'):gsub('a', true)
--> raises "p:1: bad argument #2 to 'gsub' (string/function/table expected)"

return ('%d %5d %-5d| %05d %+d % d %.3d %i'):format(1, 2, 3, -4, 5, 6, 7, 8.9)
--> returns "1     2 3    | -0004 +5  6 007 8"

return ('%x %X %#x %o %#o %u %c%c'):format(255, 255, 255, 8, 8, -1, 65, 0)
--> returns "ff FF 0xff 10 010 18446744073709551615 A"

return ('%d %d %x %x'):format(2 ^ 53, 2 ^ 63, 2 ^ 63, 2 ^ 64)
--> returns "9007199254740992 -9223372036854775808 8000000000000000 0"

return ('%f %.0f %.0f %10.2f %e %.0E %#.0f'):format(1 / 3, 0.5, 1.5, -2.675, 12345.678, 1e100, 3)
--> returns "0.333333 0 2      -2.67 1.234568e+04 1E+100 3."

return ('%g %g %g %g %.3g %#g %G %.0g'):format(100000, 1e6, 1e-4, 1e-5, 999.9, 1, 1e-10, 25)
--> returns "100000 1e+06 0.0001 1e-05 1e+03 1.00000 1E-10 2e+01"

return ('%5s|%-5s|%.2s|%s|%05f|%q'):format('a', 'b', 'cdef', 1.5, 1 / 0, 'a\n"\\\r\0')
--> returns "    a|b    |cd|1.5|  inf|\034a\092\010\092\034\092\092\092r\092000\034"

return ('%d'):format('x')
--> raises "p:1: bad argument #1 to 'format' (number expected, got string)"

return ('%s %s'):format(1)
--> raises "p:1: bad argument #2 to 'format' (no value)"

return ('%s'):format({})
--> raises "p:1: bad argument #1 to 'format' (string expected, got table)"

return ('%y'):format(1)
--> raises "p:1: invalid option '%y' to 'format'"

return ('%100d'):format(1)
--> raises "p:1: invalid format (width or precision too long)"

return ('%------d'):format(1)
--> raises "p:1: invalid format (repeated flags)"
