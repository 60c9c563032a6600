/** Endless scripts in which a few steps of level 1 stand for a great deal of work. */
const ONES = '1,'.repeat(5000);

export const SLOW_SCRIPTS: Readonly<Record<string, string>> = {
  'reading a concatenation': 'local s=("x"):rep(1e6) while true do (s.."y"):byte(1) end',
  'a concatenation as a key': 'local s,t=("x"):rep(1e6),{} while true do rawget(t,s.."y") end',
  'comparing long strings': 'local a,b=("x"):rep(1e6),("x"):rep(1e6) while true do rawequal(a,b) end',
  'comparing with a long literal': `local a,b=("x"):rep(5e4) while true do b=a=="${'x'.repeat(50_000)}" end`,
  'walking an emptied table':
    'local t={} for i=1,2e4 do t[i]=1 end for i=1,2e4 do t[i]=nil end while true do next(t) end',
  'resizing a table': 'local t={} for i=1,2e4 do t[i]=1 end for i=1,1/0 do t[-i]=1 t[-i]=nil end',
  'the length of a sparse table':
    'local t,k,n={},2^1000 while k>=1 do t[k]=1 k=k/2 end while true do n=#t end',
  'a pattern that looks at nothing': 'local s=("x"):rep(1e6) while true do s:find("$") end',
  'a long set in a pattern': 'local p="[x"..("y"):rep(1e5).."]" while true do ("x"):find(p) end',
  'a long pattern': 'local p="%d"..("y"):rep(1e6) while true do (""):match(p) end',
  'a number in another base': 'local s=("1"):rep(1e5) while true do tonumber(s,2) end',
  'a long error message': 'local s=("x"):rep(1e6) while true do redis.error_reply(s) end',
  'many arguments': `while true do math.max(${ONES}1) end`,
  'many assignments': `local a,b while true do ${'a=b '.repeat(5000)} end`,
  'many results': `local function f(n) if n>0 then return ${ONES}f(n-1) end end while true do f(100) end`,
  'nested JSON': 'local t=("x"):rep(1e5) for i=1,900 do t={t,1} end while true do cjson.encode(t) end',
};
