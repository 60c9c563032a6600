/** Writes random calls of the library, with arguments at the edges of what each function takes and beyond. */
type Pick = (bound: number) => number;

/** Hides what C leaves open: the order of a table's keys, addresses, and which of several bad arguments is reported. */
const SHOW = `local function show(x,depth)
if type(x)=="number" then return x~=x and "nan" or string.format("%.14g",x) end
if type(x)=="string" then return "'"..x:gsub("bad argument.*","bad argument"):gsub(": 0x%x+",""):gsub(".*table index","") end
if type(x)=="boolean" then return tostring(x) end
if type(x)~="table" or depth>3 then return type(x) end
local parts={} for k,v in pairs(x) do parts[#parts+1]=show(k,9).."="..show(v,depth+1) end
table.sort(parts) return "{"..table.concat(parts,",").."}" end
local function all(...) local r={} for i=1,select("#",...) do r[i]=show((select(i,...)),0) end return r end
local function each(...) local r={} for a,b in string.gmatch(...) do r[#r+1]={a,b} end return r end
`;

const words = (text: string): string[] => text.split(' ');

const INDICES = words('0 1 2 3 -1 -2 5 100 -100 1.5 -1.5 "2"');
const NUMBERS = [
  ...INDICES,
  ...words('0.5 255 256 65536 -129 1e10 2^31 2^32+5 -2^31 2^53 1e-7 1e100 1/0 -1/0 123.456'),
];
const STRINGS = [
  ...words('"" "a" "abc" "aXb" "a\\0b" "\\255\\128" "10" "0x1f" "1e2" "1e" "-" "(a(b))" "a.b,c" "a\\n\\t/"'),
  '" 12 "',
  '"one two"',
];
const TABLES = words(
  '{} {1} {3,1,2} {"b","a","c"} {1,"a"} {a=1} {{1},{}} {1.5,true} {[2]=1} {[20]=1} {[1.5]=1} {type}',
);
const OTHERS = words('nil true false {} type cjson.null "x" 1');
const PATTERN_PARTS = words(
  'a b . %a %d %s %w %p %x %z %A %. %% [ab] [^a] [a-c] [%d.] []] [a-] * + - ? ^ $ ( ) () (.) (%a+) %1 %b() %f[%w] [ %',
);
const FORMAT_PARTS = words(
  '%d %5d %-5d %+.3d %x %#X %o %u %e %.0e %g %#g %.3g %f %08.2f %s %5s %.1s %q %% %y % x',
);
const STRUCT_PARTS = words('< > ! !2 b B h H i I i1 I3 i8 l L f d x s c c2 c0 ?');
const JSON_PARTS = words(
  '[ ] { } , : "a" "" "\\u00e9" "\\n" "\\x" " 1 -1 1.5e2 01 - +1 1. .5 0x1 1e true false null nul NaN Infinity -inf [1,2] {"a":1}',
);
const PACKED_PARTS = words(
  '\\1 \\255 \\144 \\145 \\146 \\129 \\161a \\192 \\193 \\194 \\195 \\204 \\205 \\208 \\209 \\217 \\220\\0 \\202\\63\\128\\0\\0',
);

/** The functions, with a letter for the kind of each argument. */
const SIGNATURES = words(
  'string.byte:sii string.char:ii string.find:spi string.find:ssia string.format:fnn string.format:fs string.format:ci string.gsub:spri string.len:s ' +
    'string.lower:s string.match:spi string.rep:si string.reverse:s string.sub:sii string.upper:s each:sp ' +
    'table.concat:tsii table.concat:t table.getn:t table.insert:tia table.insert:ta table.maxn:t table.remove:ti table.sort:t ' +
    'tonumber:s tonumber:sb tostring:n select:iaa unpack:tii rawequal:aa rawget:ta next:t assert:as type:a ipairs:t ' +
    'math.abs:n math.ceil:n math.floor:n math.fmod:nn math.frexp:n math.ldexp:ni math.max:nn math.min:nn math.modf:n math.pow:ni ' +
    'math.sqrt:n math.log10:n math.log:n bit.tobit:w bit.tohex:wi bit.bnot:w bit.band:ww bit.bxor:www bit.lshift:wi bit.arshift:wi bit.rol:wi bit.bswap:w ' +
    'cjson.encode:t cjson.encode:s cjson.encode:n cjson.decode:j cmsgpack.pack:t cmsgpack.pack:ns cmsgpack.unpack:m cmsgpack.unpack_one:mi ' +
    'struct.pack:uwws struct.unpack:ud struct.size:u redis.sha1hex:s redis.status_reply:s redis.error_reply:s',
);

/** Arguments for which the C code of Redis has no defined result, or takes very long. */
const EXTREMES = words(
  '0/0 1/0 -1/0 2^53 -2^53 2^63 -2^31 1e300 ("x"):rep(1e5) ("%"):rep(999) _G setmetatable({},{__index=error})',
);

/** `isHostile`: the call may have arguments that cannot be tried on Redis. */
export function randomCall(pick: Pick, isHostile = false): string {
  const others = isHostile ? EXTREMES : OTHERS;
  const one = (from: readonly string[]): string => from[pick(from.length)]!;
  const joined = (parts: readonly string[]): string =>
    Array.from({ length: 1 + pick(4) }, () => one(parts)).join('');
  const kinds: Readonly<Record<string, () => string>> = {
    a: () => one(OTHERS),
    b: () => one(words('2 10 16 36 1')),
    c: () => '"%c"',
    d: () => '"\\2\\1\\0\\200abc\\0\\1\\2\\3\\4\\5\\6\\7\\8"',
    f: () => `"${joined(FORMAT_PARTS)}"`,
    i: () => one(INDICES),
    j: () => `[=[${joined(JSON_PARTS)} ]=]`,
    m: () => `"${joined(PACKED_PARTS)}"`,
    n: () => one(NUMBERS),
    p: () => `"${joined(PATTERN_PARTS)}"`,
    r: () => one(words('"" "<%0>" "%1" "%2" "%%" "%" 5 {a=1,b=false} {a={}} string.upper')),
    s: () => one(STRINGS),
    t: () => one(TABLES),
    u: () => `"${joined(STRUCT_PARTS)}"`,
    // C leaves the conversion of larger numbers to integers open.
    w: () => one(NUMBERS.slice(0, -6)),
  };
  const [name = '', letters = ''] = one(SIGNATURES).split(':');
  const given = [...letters].slice(0, pick(5) === 0 ? pick(letters.length) : undefined);
  const args = given.map((letter) =>
    pick(isHostile ? 2 : 10) === 0 && letter !== 'u' ? one(others) : kinds[letter]!(),
  );
  const rest = args.slice(1).map((argument) => `,${argument}`);
  const call = args.length === 0 ? `${name}()` : `${name}(first${rest.join('')})`;
  // The first argument is shown afterwards, since some functions change it.
  return `${SHOW}local first=${args[0] ?? 'nil'} return {all(pcall(function() return all(${call}) end)),show(first,0)}`;
}
