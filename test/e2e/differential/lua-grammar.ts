/**
 * Templates of Lua 5.1 expressions, grouped by result type.
 *
 * `$number` stands for another expression of that kind. With `!` it is never replaced by one of a wrong kind, because
 * the length of a table with holes must not affect the result.
 * `numbers` and `strings` are lists without holes. A `record` has fields named by their kind: n and m numbers, s and t
 * strings, l a list of numbers, r a record. An `object` has a metatable.
 */
export type Kind = 'number' | 'string' | 'boolean' | 'numbers' | 'strings' | 'record' | 'object' | 'any';

/** Splits the text into alternatives at ` | ` and at line ends. */
function alternatives({ raw: [text] }: TemplateStringsArray): string[] {
  const all = text.split(/ \| |\n/).map((one) => one.trim());
  return all.filter((one) => one !== '');
}

export const EXPRESSIONS: Readonly<Record<string, readonly string[]>> = {
  number: alternatives`
    $number + $number | $number - $number | $number * $number | $number / $number | $number % $number | - $number
    $number + $number | $number * 2 - $number | $number ^ 2 | 2 ^ $small | ($number + $number) * $number | #$string
    #$numbers! | #$strings! | (tonumber($string) or 0) | (tonumber($string, 16) or -1) | math.floor($number)
    math.ceil($number) | math.abs($number) | math.max($number, $number, $number) | math.min($number, $number)
    math.fmod($number, 7) | math.sqrt(math.abs($number)) | (math.modf($number)) | (math.frexp($number))
    math.ldexp($number, $small) | math.pow($number, 2) | math.sin($number) | math.random(1, 1)
    ($string:byte($small) or 0) | ($string:find('%d') or 0) | (select(2, $string:gsub($pattern, "")))
    select('#', $any, $any) | select('#', unpack($numbers!)) | ($boolean and $number or $number)
    ($numbers[$small] or 0) | ($record.n or 1) | ($record.m or $number) | table.getn($numbers!)
    (tonumber($number) or 0) | #{$number, $string} | table.maxn($numbers) | bit.band($number, 255)
    bit.bxor($number, $number) | bit.lshift($number, $small) | bit.tobit($number)`,
  string: alternatives`
    $string .. $string | $number .. $string | $string .. $number | $string .. $number .. $string | tostring($number)
    tostring($boolean) | tostring(nil) | $string:sub($small, $small) | $string:sub($number) | $string:upper()
    $string:lower() | $string:reverse() | $string:rep($small) | string.char($byte, $byte) | type($any)
    string.format($format, $number) | string.format('%s|%q', $string, $string) | ($string:gsub($pattern, '%0%0'))
    ($string:gsub($pattern, '<%1>', $small)) | ($string:gsub($pattern, {a = 'b', o = 0, ['1'] = false}))
    ($string:gsub($pattern, function(a, b) return b or a end)) | ($string:match($pattern) or $string)
    ($string:match($pattern, $small) or "") | table.concat($strings!) | table.concat($numbers!, ',')
    table.concat($strings!, '-', 2, 1) | ($strings[$small] or "") | ($record.s or "none")
    ($boolean and $string or $string) | ($record.t or $string) | cjson.encode($number) | cjson.encode($strings!)
    redis.sha1hex($string) | bit.tohex($number)`,
  boolean: alternatives`
    $number < $number | $number <= $number | $number > $number | $number >= $number | $number == $number
    $string < $string | $string <= $string | $string == $string | $string ~= $string | $number ~= $number
    not $boolean | $boolean and $boolean | $boolean or $boolean | $any == $any | $any == nil | rawequal($any, $any)
    not $any | $record == $record | $string > $string | $object == $object`,
  any: alternatives`
    $number | $string | $boolean | $number | $string | $numbers | $strings | $record | nil`,
  numbers: alternatives`
    {$number, $number} | {$number, $number, $number, $number} | {$string:byte(1, 5)} | {unpack($numbers!)} | {}`,
  strings: alternatives`
    {$string, $string} | {$string, $string, $string} | {unpack($strings!)} | {'b', 'a', 'c'}`,
  record: alternatives`
    {n = $number, s = $string} | {n = $number, l = $numbers, r = {n = $number, s = $string}} | {}
    {$any, n = $number} | {['s'] = $string; [$number] = $any, [-1] = 2,} | {t = $string, m = $number, [true] = $any}
    ($record.r or {n = $number})`,
  // These are all other expressions. Some of them return several values.
  anything: alternatives`
    $object + $number | $number - $object | $object * $object | $object / 2 | $object % 3 | 2 ^ $object | - $object
    $object .. $string | $number .. $object | $object .. $object | $object() | $object($any, $any) | $object.n
    $object[ $any] | $object[1] | $object:s($number) | getmetatable($string).__index == string | $object.r.n
    $string:find($anypattern) | $string:find($string, $small, true) | $string:match($anypattern)
    $string:byte(1, $small) | unpack($numbers!) | unpack($strings!, $small, $small) | select($small, $any, $any, $any)
    next({$number}) | math.modf($number) | math.frexp($number) | tonumber($string, $small) | tonumber($any)
    $record[ $any] | rawget($record, $string) | assert($any, $string) | loadstring("return " .. $number)()
    loadstring($string) | cjson.decode(cjson.encode($numbers!)) | cjson.decode($string)
    struct.unpack(">I2", struct.pack(">I2", $byte)) | cmsgpack.unpack(cmsgpack.pack($number, $string))
    tostring($object) | ipairs($any) | coroutine.running() | $string:gsub($anypattern, $string)
    setmetatable($any, $any) | $any.n | $any.n.s | $any:n() | nonesuch | $any()`,
};

/** These templates replace those above when an error is wanted. */
export const MAY_FAIL: Readonly<Record<string, readonly string[]>> = {
  number: alternatives`
    $string + 1 | $numbers[1] | $record.n | $record.m | $record.r.n | #$string | $string * $number | - $string`,
  string: alternatives`
    $strings[1] | $record.s | $record.r.s | $record.t | string.format($stringformat, $string) | $any .. $any
    $string:format($string, $number) | ($string:gsub($anypattern, $string)) | ($string:gsub($anypattern, $record))
    ($string:gsub($anypattern, function(a, b) return b or a end)) | $string:match($anypattern)
    table.concat($strings!, '-', $small, 3)`,
  boolean: alternatives`
    $object < $object | $object <= $object | $any < $any | $any >= $any | $record > $record`,
  any: alternatives`
    $anything`,
  record: alternatives`
    $record.r | $record.l | $any`,
};

/** These expressions have no subexpressions. */
export const ENDS: Readonly<Record<string, readonly string[]>> = {
  number: alternatives`
    0 | 1 | 2 | 3 | 7 | 10 | -1 | -3 | 0.5 | .25 | 3. | 1e3 | 0xff | 1e15 | 1e16 | 0.1 | 0 | 1 | 2 | 3 | 4 | 5 | 100
    2^53 | 2^31 | -2^63 | 1e100 | 1e-7 | 123456789012345 | 1/3 | -0.1 | 65536`,
  string: alternatives`
    '' | 'a' | "b" | 'ab cd' | 'Hello World' | '10' | '0x1F' | ' 7 ' | '1e2' | '-3.5' | 'x=1, y=22' | '\0' | 'a\0b'
    '\255\128' | '\n\t\r\\' | "it's" | 'say "x"' | '%d+' | '\65\066\0067' | [[long text]] | [==[a]]b]=]c]==] | '__index'
    '__proto__' | 'constructor' | 'inf' | 'nan' | '\195\164' | 'abc' | 'b' | 'a,b,,c'`,
  boolean: ['true', 'false'],
  any: alternatives`
    nil | true | false | 1 | 'x' | {} | 2.5`,
  anything: ['nil', '5'],
  numbers: alternatives`
    {3, 1, 2} | {} | {0.5} | {1, 1, 2, 3, 5, 8}`,
  strings: alternatives`
    {'a', 'b'} | {'x'} | {'b', 'a', 'B', '', '10'}`,
  record: alternatives`
    {n = 1} | {s = 'field', n = 2} | {}`,
  object: ['setmetatable({n = 1}, {})'],
  small: alternatives`
    0 | 1 | 2 | 3 | 4 | -1 | -2 | 5`,
  byte: alternatives`
    0 | 10 | 65 | 97 | 128 | 255`,
};

export const WRONG = alternatives`
  nil | nil | nil | true | 'x' | {} | 12 | show | string | '5'`;

/** These strings are inserted between quotes. */
export const QUOTED: Readonly<Record<string, readonly string[]>> = {
  format: alternatives`
    %d | %5d | %-5d. | %05d | %+d | % d | %.3d | %i | %u | %x | %X | %#x | %o | %c | %f | %.2f | %10.3f | %.0f | %e
    %.3E | %g | %.3g | %G | %#g | %.14g | %.17g | %5.1f. | %.20f`,
  stringformat: alternatives`
    %s | %10s | %-10s. | %.3s | %q | %5.1s | %%%s | %s%% | %y | % | %123d | %.123s | %s %s | %d`,
  pattern: [
    ...alternatives`
    %d+ | %a+ | ^%s*(.-)%s*$ | (%w+)=(%w+) | () | %f[%w]%w+ | %b() | (a)(b)? | (.)%1 | ^ | $ | b$ | %s | (%a)(%a)
    [%a_][%w_]* | .-o | l+ | [^%s]+ | (.)(.) | %s*$ | [0-9a-fx]+ | [^,]*`,
    '',
  ],
  badpattern: alternatives`
    [ | % | ( | ) | %1 | %b | %f | [a | (() | [% | (. | %g | ^^ | a-$ | [a-] | [^] | (a)%2 | %`,
};

/** Single-character items and classes from which random Lua patterns are built. */
export const PATTERN_SETS = alternatives`
  %a | %d | %s | %w | %p | %x | %l | %u | %A | %S | . | l | o | [a-f] | [^a-f ] | [%w_] | []x] | %% | %z`;

export const METAMETHODS = alternatives`
  __add | __sub | __mul | __div | __mod | __pow | __concat | __unm | __eq | __lt | __le | __len | __index | __newindex
  __call | __tostring | __metatable`;

/**
 * Argument lists for redis.call. KEYS[1] is reserved for the log. Only numbers that Redis 7.0 and 7.2 format
 * identically are used.
 */
export const COMMANDS = alternatives`
  'GET', KEYS[2] | 'SET', KEYS[2], $string | 'SET', KEYS[2], $small | 'INCR', KEYS[2] | 'INCRBY', KEYS[2], $small
  'HSET', KEYS[3], 'a', $string | 'HSET', KEYS[3], $string, $small | 'HGETALL', KEYS[3] | 'HGET', KEYS[3], 'a'
  'HMGET', KEYS[3], 'a', 'none' | 'RPUSH', KEYS[4], $string, $small | 'LPUSH', KEYS[4], unpack($strings!)
  'LRANGE', KEYS[4], 0, -1 | 'LLEN', KEYS[4] | 'LPOP', KEYS[4] | 'GET', KEYS[4] | 'LPUSH', KEYS[2], 'x'
  'DEL', KEYS[2] | 'EXISTS', KEYS[2], KEYS[3] | 'TYPE', KEYS[4] | 'PING' | 'ECHO', $string | 'NONESUCH' | 'GET'
  'SET', KEYS[2], $boolean | 'SET', KEYS[2], 2.5 | 'SET', KEYS[2], $record | 'INCRBYFLOAT', KEYS[2], 0.5 | 'HSETNX', KEYS[3], 'a', $small | 'STRLEN', KEYS[2]
  'APPEND', KEYS[2], $string | nil | unpack($strings!)`;

export const RESULTS = alternatives`
  $any | {$any, $any, $any} | {$number, {$string, {$boolean, nil, 1}}} | {ok = $string} | {err = 'MY ' .. $string}
  {double = 3.25} | {map = {a = $number}} | {set = {a = true}} | {big_number = '12345678901234567890'} | $number
  redis.status_reply('FINE') | redis.error_reply('MY error') | $boolean | $string | $strings | $anything | {$anything}
  {verbatim_string = {format = 'txt', string = $string}} | {$number, ok = 'x'} | {err = $string} | $numbers
  cjson.null`;
