-- Each line is a script of its own: a real Redis and the engine must give the same reply.
return 1+2*3-4/5%3^2
return {10%3, -10%3, 10%-3, 5.5%2, -1%0.3}
return tostring(10%0)
return {1==1.0, "1"==1, "a"<"b", "Z"<"a", "a"<"B", "abc"<"abd", ""<"a"}
return "10"+5 .. ""
return "0x10"+0
return "abc"+1
return {} .. "x"
return nil .. "x"
return 1 < "2"
return {} < {}
return nil > 1
return #"abc" + #{1,2,3}
return -"2"
return - "x"
return not nil
return 2^10 .. " " .. 2^0.5 .. " " .. 2^-1 .. " " .. (-2)^3 .. " " .. (-2)^0.5
return 1e15 .. " " .. 1e16 .. " " .. 123456789012345 .. " " .. 1234567890123456 .. " " .. 0.1+0.2
return 100000000000000 .. " " .. 1e14 .. " " .. 99999999999999.5
return tostring(1/3) .. tostring(-1/3) .. " " .. 1e-5 .. " " .. 123e-7 .. " " .. 5e-324 .. " " .. 1.7976931348623157e308
return 3.14159265358979
return {3.99, -3.99, 1e10, 2^53, 2^63, -2^63, 1e300, -1e300}
return tostring(12345678901234.5) .. " " .. 12345678901235.5
local t = {} for i=1,10 do t[i]=i end t[5]=nil return #t
local t = {} for i=1,10 do t[i]=i end t[10]=nil return #t
local t = {1,2,3,nil,5} return #t
local t = {1,2,3,nil,5,nil} return #t
local t = {nil,nil,3} return #t
local t = {} t[1]=1 t[2]=2 t[4]=4 return #t
local t = {} t[1]=1 t[3]=2 t[4]=4 return #t
local t = {n=1,1,2} t[3]=3 t[5]=5 return #t
local t = {} for i=10,1,-1 do t[i]=i end return #t
local t = {1,2,3} t[#t+1]=4 t[#t+1]=5 return {#t, unpack(t)}
local t = {10,20,30} table.insert(t,1,5) table.insert(t,99) table.remove(t,2) return t
local t = {} return {tostring(table.remove(t)), #t}
return table.concat({1,2,"x",3.5},"-")
return table.concat({1,2,{}},"-")
return table.concat({1,2,3},",",2,3)
return table.concat({1,2,3},",",2,5)
local t={5,3,8,1,9,2} table.sort(t) return t
local t={5,3,8,1,9,2} table.sort(t,function(a,b) return a>b end) return t
local t={"b",1} table.sort(t) return t
local t={3,1,2,5,4,7,6} table.sort(t,function(a,b) return true end) return t
return {string.byte("abc",1,-1)}
return string.char(72,101,108,108,111)
return string.char(256)
return {string.find("hello world","o w")}
return {string.find("hello world","(o)(.)")}
return {string.find("hello","l",1,true)}
return {string.find("hello","xyz")}
return {string.find("hello","",10)}
return {string.find("hello","",6)}
return {string.find("a.b",".",1,true)}
return {string.match("key=value","(%w+)=(%w+)")}
return {string.match("  trim  ","^%s*(.-)%s*$")}
return string.match("2024-01-02","(%d+)-(%d+)-(%d+)")
return {string.match("abc","()b()")}
return {("x=1,y=2"):gsub("(%w)=(%w)","%2=%1")}
return {("abc"):gsub("","-")}
return {("abc"):gsub("%w","%0%0",2)}
return {("hello world"):gsub("o",{o="0"})}
return {("hello"):gsub("l",function(c) return nil end)}
return {("hello"):gsub("l",function(c) return {} end)}
return {("abc"):gsub("b","%")}
return {("abc"):gsub("b","%2")}
return {("abc"):gsub("(b","x")}
return {("abc"):gsub("[b","x")}
return {("abc"):gsub("b)","x")}
return {("abc"):gsub("%","x")}
return {("THE (quick) fox"):find("%((%a+)%)")}
return {("f(a(b)c)d"):match("%b()")}
return {("THE (quick) fox"):gsub("%f[%a]%a+","X")}
return {("a,b,,c"):gsub(",","|")}
local r={} for w in ("one two  three"):gmatch("%a+") do r[#r+1]=w end return r
local r={} for k,v in ("a=1, b=2"):gmatch("(%w+)=(%w+)") do r[#r+1]=k..v end return r
local r={} for k in ("abc"):gmatch("") do r[#r+1]=k end return #r
return ("x"):rep(-1) .. ("ab"):rep(3)
return ("Hello"):upper() .. ("Hello"):lower() .. ("Hello"):reverse() .. ("Hello"):len()
return {("Hello"):sub(2,3), ("Hello"):sub(-3), ("Hello"):sub(0), ("Hello"):sub(10), ("Hello"):sub(2,-2), ("Hello"):sub(-100,2)}
return string.format("%d %5d %-5d| %05d %+d % d", 42, 42, 42, 42, 42, 42)
return string.format("%x %X %#x %o", 255, 255, 255, 8)
return string.format("%x", -1)
return string.format("%e %E %.3e", 12345.678, 0.00012, 0)
return string.format("%f %.0f %.10f %10.2f", 1.5, 2.5, 1/3, 3.14159)
return string.format("%g %g %g %g %.3g %#g", 1e20, 1e-5, 100000, 1000000, 1234.5, 1)
return string.format("%s %10s %-10s| %.2s", "abc", "abc", "abc", "abc")
return string.format("%q", 'a "quoted" \\ string\nnew\0line\r')
return string.format("%c%c", 65, 66)
return string.format("%%")
return string.format("%d", "10")
return string.format("%d", "x")
return string.format("%d", 3.99)
return string.format("%y", 1)
return string.format("%d")
return string.format("%s", {})=="x"
return string.format("%s", nil)
return string.format("%5.1f|%-8.3f|%+.2f", 3.14159, 2.71828, 1)
return string.format("%.20f", 0.1)
return string.format("%.14g|%.17g|%.3f", 0.1, 0.1, 2.0005)
return string.format("%i", 2^53)
return string.format("%d", 2^63)
return string.format("%u", -1)
return {math.floor(3.7), math.ceil(3.2), math.abs(-5), math.max(1,5,3), math.min(1,5,3), math.fmod(-7,3)}
return {tostring(math.modf(3.7)), tostring(select(2,math.modf(-3.5)))}
return {math.frexp(10)}
return {math.ldexp(0.5, 5), math.sqrt(16), tostring(math.pi), tostring(math.huge), tostring(-math.huge)}
return math.max()
return math.floor("x")
return math.floor("3.7")
return {tonumber("10",2), tonumber("ff",16), tonumber("zz",36), tonumber("8",8), tonumber("0xff",16), tonumber("-ff",16)}
return {tonumber("1e3"), tonumber("  5  "), tonumber("5x"), tonumber("")}
return tonumber("0x")
return tonumber({})
return tonumber()
return {type(1),type("x"),type(nil),type({}),type(print_)}
return {type(1),type("x"),type(nil),type({}),type(type),type(cjson.null)}
return type()
return select(-1,1,2,3)
return {select(2,"a","b","c")}
return select(0,1)
return {unpack({1,2,3},2)}
return {unpack({1,2,3},2,3)}
return {rawget({a=1},"a"), rawequal("a","a")}
return assert(false)
return assert(nil,"msg")
return assert(1,2,3)
return {assert(1,2,3)}
return assert()
return {pcall(error,"x")}
return {pcall(function() error("x",0) end)}
return {pcall(function() error("x",1) end)}
return {pcall(function() error("x",2) end)}
return {xpcall(function() error("x") end, function(m) return "handled "..m end)}
local function f() error("lvl2",2) end local function g() f() end g()
return setmetatable({},{__call=function(self,a) return a*2 end})(21)
return tostring(setmetatable({},{__tostring=function() return "custom" end}))
return (setmetatable({},{__concat=function(a,b) return "cat" end}) .. "x")
return (setmetatable({},{__add=function(a,b) return 7 end}) + 1)
local mt={__eq=function() return true end} return setmetatable({},mt)==setmetatable({},mt)
local mt={__lt=function() return true end} return {setmetatable({},mt)<setmetatable({},mt), setmetatable({},mt)<=setmetatable({},mt)}
return getmetatable("").__index==string
return getmetatable(setmetatable({},{__metatable="locked"}))
return setmetatable(setmetatable({},{__metatable="locked"}),{})
local t=setmetatable({},{__newindex=function(t,k,v) rawset(t,k,v*2) end}) t.x=5 return t.x
return setmetatable(1,{})
return next({})
return {next({5})}
local t={} t[nil]=1
local t={} t[0/0]=1
return ({})[nil]
for i=1,3 do local x = i end return i
for i="a",3 do end
for i=1,{} do end
for i=1,3,0 do break end return "zero"
local s="" for i=10,1,-3 do s=s..i.."," end return s
local s="" for i=1,2,0.25 do s=s..i.."," end return s
local i=0 repeat local j=i i=i+1 until j>=3 return i
local i=0 while true do i=i+1 if i>5 then break end end return i
return (function(...) return select("#",...) end)(nil,nil)
return (function(...) local a,b=... return b end)(1,2,3)
return (function(...) return #{...} end)(1,nil,3)
local a <const> = 1
local function fact(n) if n<=1 then return 1 end return n*fact(n-1) end return tostring(fact(20))
local t={} for i=1,5 do t[i]=function() return i end end return {t[1](),t[3](),t[5]()}
return {1,2,3,[2]="x"}
return {[1]="a","b"}
return loadstring("return ...")(5)
return {loadstring("x x")}
return {loadstring("return 1","=name")}==nil
return {pcall(loadstring("error('in chunk')"))}
return {pcall(loadstring("error('in chunk')","@file"))}
return load(function() return nil end)==nil
local n=0 return load(function() n=n+1 return ({"return ","42"})[n] end)()
x = 5
return x
return _G.x
_G.x = 5
string.foo = 1
KEYS[1]="a" return KEYS[1]
return #KEYS
table.insert(KEYS,"z") return KEYS
return cjson.encode({1,2,3})
return cjson.encode({a=1})
return cjson.encode({})
return cjson.encode({{},{}})
return cjson.encode("a/b\"c\\d\n\t\1\127é")
return cjson.encode({1,nil,3})
return cjson.encode({[1]=1,[2]=2,[20]=3})
return cjson.encode({[1.5]=1})
return cjson.encode(0/0)
return cjson.encode(1/0)
return cjson.encode({f=function() end})
return cjson.encode(cjson.null)
return cjson.encode({1.5,1e20,0.1,-0,123456789012345678})
return cjson.encode()
return cjson.encode({true,false})
return cjson.decode('{"a":[1,2,{"b":null}],"c":"x"}').a
return cjson.decode('{"a":null}').a == cjson.null
return cjson.decode('[1,2,3,"\\u00e9\\ud83d\\ude00\\n"]')
return cjson.decode('{"a":1')
return cjson.decode('{a:1}')
return cjson.decode('[1,2')
return cjson.decode('[1,,2]')
return cjson.decode('')
return cjson.decode('nul')
return cjson.decode('"abc')
return cjson.decode('"\\x"')
return cjson.decode('[1] x')
return cjson.decode('true')
return cjson.decode(' 5 ')
return cjson.decode('-1.5e3')
return cjson.decode('0x10')
return cjson.decode('[1 2]')
return cjson.decode('{"a" 1}')
return cjson.decode({})
return cmsgpack.pack(1,127,128,255,256,65535,65536,4294967296,-1,-32,-33,-128,-129,-32768,-32769,-2147483649)
return cmsgpack.pack(1.5,0.1,"abc",true,false,nil)
return cmsgpack.pack({1,2,3})
return cmsgpack.pack({a=1})
return cmsgpack.pack({})
return cmsgpack.pack(("x"):rep(40))
return cmsgpack.pack()
return {cmsgpack.unpack(cmsgpack.pack({1,{2,"x"}},"y"))}
return {cmsgpack.unpack("\193")}
return {cmsgpack.unpack("\205")}
return {cmsgpack.unpack_one("\1\2\3")}
return {cmsgpack.unpack_one("\1\2\3",2)}
return {cmsgpack.unpack_limit("\1\2\3",2)}
return {cmsgpack.unpack_limit("\1\2\3",2,5)}
return struct.pack(">I2i4bBhHlLT",1,-2,3,4,5,6,7,8,9)
return struct.pack("<I2",513) .. struct.pack("=I2",1)
return struct.pack("fd",1.5,2.5)
return struct.pack("sc3c0","ab","xyz","rest")
return {struct.unpack(">I2i4b",struct.pack(">I2i4b",1,-2,3))}
return {struct.unpack("s","abc\0def")}
return {struct.unpack("bc0","\3abcdef")}
return struct.size("!8bi8")
return struct.pack("!8bi8",1,2)
return struct.pack("z",1)
return {struct.unpack(">I4","ab")}
return {bit.band(255,15), bit.bor(1,2,4), bit.bxor(5,1), bit.bnot(0), bit.lshift(1,31), bit.rshift(-1,28), bit.arshift(-16,2), bit.rol(1,33), bit.ror(1,1), bit.bswap(1), bit.tobit(2^32+5)}
return {bit.tohex(255), bit.tohex(255,4), bit.tohex(255,-4), bit.tohex(-1)}
return bit.band()
return bit.band("x")
return redis.sha1hex("")
return redis.sha1hex("é")
math.randomseed(42) return {tostring(math.random()), math.random(10), math.random(5,10)}
math.randomseed(7) local s=0 for i=1,100 do s=s+math.random(1000) end return s
return math.random(0)
return redis.call("set","a","1")
return redis.call("get","a")
return redis.call("incrby","a",5)
return redis.call("append","a",1.5)
return redis.pcall("incr","a")
return redis.call("incr","a")
return {ok="fine"}
return {err="bad"}
return {err="CODE bad"}
return {false,true,nil,1}
return {1,{2,{3}}}
return false
return true
return function() end
return cjson.null
return
return nil
return "a","b"
return redis.status_reply("x\ny")
return redis.log(redis.LOG_WARNING,"x")
redis.setresp(3) return true
redis.setresp(3) return {true,false}
redis.setresp(3) return {map={a=1}}
redis.setresp(3) return {double=1.5}
return table.getn({1,2,3})
return table.maxn({1,2,[10]=3})
table.setn({},1)
local r={} table.foreach({1,2},function(k,v) r[#r+1]=k*v end) return r
local r={} table.foreachi({1,2},function(k,v) r[#r+1]=k*v end) return r
return collectgarbage("count")>0
return gcinfo()>0
return #string.rep("x",1000)
local a={} a.b={} a.b.c=function(self,x) return x end return a.b:c(5)
local a={} a.b.c.d=1
local a a()
local a={} a.x()
local a={} a.x.y()
local a={} a[1]()
local a={} a:x()
nofunc()
local s="x" s.y.z=1
local s="x" s()
return ("x")()
return #nil
return #5
local t={} t.x=t.x+1
local t={} return t.x..1
local u local function f() return u+1 end return f()
local u local function f() return u.x end return f()
return 5 .. 5
return 2^3^2
return -2^2
return not 1 == 2
return 1 .. 2 == "12"
return "a" .. "b" .. "c" == "abc" and 1 or 2
return nil and 1
return false or nil
return 1 and 2
return nil or 3
local t={f=function() return 1,2,3 end} return {t.f(),t.f()}
local t={f=function() return 1,2,3 end} return {(t.f())}
local function f() end return {f(),1}
local function f() end return select("#",f())
local function f() end return type(f())
return [[long
return [==[a]]b]==]
return '\65\066\x'
return "tab\tquote\"\\"
--[[ comment ]] return 1 -- end
return 0xff, 1
return 0xA
return 1e2
return .5 .. ""
return 3 == 3.0000000000000001
goto x
local function f(a,b) return a end return f(1,2,3)
return tostring(nil)
return tostring()
return string.len()
return ("x"):len(5)
return string.sub("x")
return ("abc"):byte(10)
return {("abc"):byte(2)}
return rawset({},1)
return rawget(1,1)
return ipairs()
return pairs(nil)
for k,v in nil do end
for k,v in pairs(nil) do end
for k in {} do end
return unpack()
return unpack({},1,1e8)
return string.rep("x",3,",")
local a=1;;return a
return string.gsub("abc","b")
return string.gsub("abc","b",nil)
return string.gsub("abc","b",5)
return {string.gsub("abc def","%w+","<%0>")}
return {string.find("abc","b",-1)}
return {string.find("abc","b",-2)}
return {string.find("a+b","+",1,true)}
return {string.find("a+b","%+")}
return {string.match("x","(x)(y?)")}
return {string.match("abcabc","(abc)%1")}
return {string.match("abc","[a-b]+")}
return {string.match("a-b","[%a-]+")}
return {string.match("]","[]]")}
return {string.match("a^b","[%^a]+")}
return {string.match("x]","[^]]")}
return string.match("hello",".-l")
return string.match("hello",".*l")
return string.match("hello","^h?e")
return string.match("2+2","%d%+%d")
return tostring(math.sin(1)).." "..math.cos(1).." "..math.tan(1).." "..math.asin(0.5).." "..math.acos(0.5).." "..math.atan(0.5).." "..math.atan2(1,2)
return tostring(math.exp(1)).." "..math.log(10).." "..math.log10(1000).." "..math.sinh(1).." "..math.cosh(1).." "..math.tanh(1).." "..math.deg(1).." "..math.rad(180)
return string.format("%.17g %.17g %.17g %.17g",math.sin(100),math.cos(1e10),math.exp(-3.7),math.log(0.3))
return string.format("%.17g %.17g %.17g %.17g",math.pow(1.1,3.3),2^0.1,10^-3,math.atan2(-1,-2))
return string.format("%.17g %.17g %.17g",math.sinh(0.1),math.tanh(0.3),math.log10(2))
return math.log(0) .. " " .. math.log(-1) .. " " .. math.sqrt(-1)
