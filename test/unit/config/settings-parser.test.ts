import { resolve } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { withUnixPaths } from '../../support/unix-paths.ts';
import '../../../src/features/list.ts';
import { nearestWord } from '../../../src/config/nearest-word.ts';
import {
  informationWanted,
  loadSettings,
  redactCommandLine,
  SettingsError,
  type SettingsSources,
  USAGE,
  unknownSubcommand,
} from '../../../src/config/settings-parser.ts';
import { SETTINGS, settingByName } from '../../../src/config/settings-table.ts';
import { parseMemory, quoteWord, splitWords } from '../../../src/config/settings-words.ts';

function world(files: Record<string, string> = {}, stdin = ''): SettingsSources {
  return {
    readFile(path) {
      const text = files[withUnixPaths(path)];
      if (text === undefined) throw Object.assign(new Error('none'), { code: 'ENOENT' });
      return Buffer.from(text);
    },
    readStdin: () => Buffer.from(stdin),
    listFiles: (pattern) => Object.keys(files).filter((name) => name.startsWith(withUnixPaths(pattern).split('*')[0])),
    directory: (path) => (withUnixPaths(path) === '/nowhere' ? null : path),
    cwd: '/work',
  };
}

function shown(args: string[], files: Record<string, string>, name: string, stdin = ''): string {
  const row = settingByName(name)!;
  return withUnixPaths(row.codec.format(loadSettings(args, world(files, stdin)).values.get(row.name)!));
}

function refusal(args: string[], files: Record<string, string> = {}): string {
  try {
    loadSettings(args, world(files));
  } catch (error) {
    expect(error).toBeInstanceOf(SettingsError);
    return withUnixPaths((error as Error).message);
  }
  throw new Error('was accepted');
}

describe('passwords in files', () => {
  test.each(['requirepass', 'masterauth'])('%s is the only line of its file, which may be relative to dir', (name) => {
    expect(shown([`--${name}-file`, '/p'], { '/p': ' a "b\r\n' }, name)).toBe(' a "b');
    expect(shown([`--${name}-file`, 'p', '--dir', '/d'], { '/d/p': 'a' }, name)).toBe('a');
  });

  test.each([
    [[], {}, 'none'],
    [[], { '/p': '\n' }, 'the file is empty'],
    [[], { '/p': 'a\nb\n' }, 'the file contains more than one line'],
    [['--requirepass', 'b'], { '/p': 'a' }, 'requirepass is also set'],
  ])('startup fails if requirepass-file cannot be applied: options %j, files %j', (args, files, reason) => {
    expect(refusal([...args, '--requirepass-file', '/p'], files)).toBe(
      `'requirepass-file /p' cannot be applied: ${reason}`,
    );
  });
});

describe('words', () => {
  test('quoting round-trips any bytes', async () => {
    const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array).toString('latin1'));
    await fc.assert(
      fc.property(fc.array(bytes, { minLength: 1 }), (words) => {
        expect(splitWords(words.map(quoteWord).join(' '))).toEqual(words);
      }),
    );
  });

  test.each([
    ['a  b\tc', ['a', 'b', 'c']],
    ['', []],
    ['"a b" \'c d\'', ['a b', 'c d']],
    ['"\\x41\\n\\"\\\\\\q" x', ['A\n"\\q', 'x']],
    ["'it\\'s \\n'", ["it's \\n"]],
    ['ab"c d"', ['abc d']],
    ['"a"b', null],
    ['"a', null],
    ["'a", null],
  ])('splits %j', (line, words) => {
    expect(splitWords(line)).toEqual(words);
  });

  test('memory sizes are parsed with decimal and binary units, and malformed ones are rejected', () => {
    expect(['1', '1b', '1k', '1KB', '2m', '2Mb', '3g', '3gB'].map(parseMemory)).toEqual(
      [1, 1, 1000, 1024, 2e6, 2 ** 21, 3e9, 3 * 2 ** 30].map(BigInt),
    );
    expect(['-1', '1tb', '1.5gb', ' 1', '1 k', '1constructor'].map(parseMemory)).toEqual(Array(6).fill(null));
  });
});

describe('loadSettings', () => {
  test('without a config file, the built-in defaults apply and dir is relative to the working directory', () => {
    const { values, configFile, withoutEffect } = loadSettings([], world());
    expect([values.get('appendonly'), values.get('dir'), values.get('bind'), configFile, withoutEffect]).toEqual([
      1,
      resolve('/work/data'),
      '127.0.0.1 -::1',
      '',
      [],
    ]);
    expect(shown(['--port', '6380'], {}, 'appendonly')).toBe('yes');
    expect(shown(['--dir', '/srv'], {}, 'dir')).toBe('/srv');
    expect(shown(['--dir', '.'], {}, 'dir')).toBe('/work');
    expect(shown(['--dir', 'a', '--dir', 'b'], {}, 'dir')).toBe('/work/a/b');
  });

  test('with a config file, the defaults of Redis apply', () => {
    const { values, configFile } = loadSettings(['a.conf'], world({ '/work/a.conf': 'port 7\n' }));
    expect([values.get('appendonly'), values.get('dir'), values.get('bind'), values.get('port'), configFile]).toEqual([
      0,
      resolve('/work'),
      '* -::*',
      7,
      resolve('/work/a.conf'),
    ]);
  });

  test('options override standard input, which overrides the file', () => {
    const files = { '/a': 'port 1\ntimeout 1\nhz 1' };
    const args = ['/a', '--hz', '3', '-'];
    expect(['port', 'timeout', 'hz'].map((name) => shown(args, files, name, '\nhz 2\ntimeout 2'))).toEqual([
      '1',
      '2',
      '3',
    ]);
    expect(shown(['-'], {}, 'port', 'port 9')).toBe('9');
    expect(shown(['-'], {}, 'appendonly', 'port 9')).toBe('no');
  });

  test('options take several words, one word with blanks, and values that begin with --', () => {
    expect(shown(['--save', '1', '2', '--port', '5'], {}, 'save')).toBe('1 2');
    expect(shown(['--port 55'], {}, 'port')).toBe('55');
    expect(shown(['--requirepass', '--x', '--port', '5'], {}, 'requirepass')).toBe('--x');
    expect(shown(['--requirepass', '--x', '--port', '5'], {}, 'port')).toBe('5');
    expect(shown(['--requirepass', 'ä "b'], {}, 'requirepass')).toBe(Buffer.from('ä "b').toString('latin1'));
    expect(shown(['--save', '--port', '5'], {}, 'save')).toBe('');
    expect(shown(['--port', '5', '--save'], {}, 'save')).toBe('');
  });

  test('--name=value and -p are parsed as options, except where a value is expected', () => {
    expect(shown(['--port=7000', '--timeout=5'], {}, 'port')).toBe('7000');
    expect(shown(['--save', '1', '2', '-p', '7000'], {}, 'port')).toBe('7000');
    expect(shown(['-p', '7000', '--requirepass=a= "b', '--timeout', '5'], {}, 'requirepass')).toBe('a= "b');
    expect(shown(['--save=', '--port', '5'], {}, 'save')).toBe('');
    for (const value of ['-p', '--port=1']) expect(shown(['--requirepass', value], {}, 'requirepass')).toBe(value);
    expect(redactCommandLine(['--requirepass=secret'])).toBe('skein --requirepass (redacted)');
    expect(refusal(['-x', '1'])).toContain('Settings are written --name value');
  });

  test('several words may be passed as one argument', () => {
    expect(shown(['--save', '3600 1 60 10'], {}, 'save')).toBe('3600 1 60 10');
    expect(shown(['/a'], { '/a': 'save \'3600 1\'\nsave "60 10"' }, 'save')).toBe('3600 1 60 10');
    expect(shown(['--shutdown-on-sigterm', 'nosave force'], {}, 'shutdown-on-sigterm')).toBe('nosave force');
    expect(shown(['--durability-rule', 'lock:* always'], {}, 'durability-rule')).toBe('lock:* always');
    expect(shown(['--client-output-buffer-limit', 'pubsub 0 0 0'], {}, 'client-output-buffer-limit')).toContain(
      'pubsub 0 0 0',
    );
  });

  test('save lines accumulate, the first one replaces the default, and save "" clears the list', () => {
    expect(shown(['/a'], { '/a': 'save 1 1\nsave 2 2 3 3' }, 'save')).toBe('1 1 2 2 3 3');
    expect(shown(['/a'], { '/a': 'save 1 1\nsave ""\nsave 4 4' }, 'save')).toBe('4 4');
    expect(shown(['/a'], { '/a': 'port 1' }, 'save')).toBe('3600 1 300 100 60 10000');
  });

  test('include loads files and globs in order, and fails for a missing file or too deep nesting', () => {
    const files = {
      '/a': 'port 1\ninclude b.conf\ninclude /etc/d/*.conf\ninclude /none/*.conf',
      '/work/b.conf': 'port 2\ntimeout 2',
      '/etc/d/1.conf': 'timeout 3',
    };
    expect(['port', 'timeout'].map((name) => shown(['/a'], files, name))).toEqual(['2', '3']);
    expect(refusal(['/a'], { '/a': 'include /a' })).toContain('too deeply');
    expect(refusal(['/a'], { '/a': 'include /b' })).toBe(
      "Fatal error, can't open config file '/b': No such file or directory",
    );
  });

  test('a rejected line is shown with its number, text, reason and file', () => {
    expect(refusal(['/a', '--port', 'abc'], { '/a': 'port 1\n' })).toBe(
      `\n*** FATAL CONFIG FILE ERROR (Skein) ***\nReading the configuration file, at line 3\n>>> 'port "abc"'\n` +
        "argument couldn't be parsed into an integer\n(options)",
    );
    const inFile = refusal(['/a'], { '/a': '# x\n\n  Nonsense 1 \n' });
    expect(inFile).toContain("at line 3\n>>> 'Nonsense 1'\nBad directive or wrong number of arguments\n(/a, line 3)");
    expect(refusal(['/a'], { '/a': 'include /b', '/b': '\nport' })).toContain(
      'wrong number of arguments\n(/b, line 2)',
    );
    expect(refusal(['/a'], { '/a': 'port "1' })).toContain('Unbalanced quotes in configuration line');
    expect(refusal(['/a'], { '/a': 'dir /nowhere' })).toContain('No such file or directory');
    expect(refusal(['/missing'])).toContain("can't open config file '/missing'");
    expect(refusal(['/a'], { '/a': 'loadmodule /x.so' })).toContain('native modules are not supported');
    expect(refusal(['-x'])).toContain('Bad directive');
  });

  test('all rejected lines are reported at once, including unsupported settings and lines of included files', () => {
    const files = { '/a': 'nonsense 1\nport 1\ninclude /b\nimport-mode yes\nhz x', '/b': 'loadmodule /x.so' };
    const locations = refusal(['/a', '--prot', '1'], files).match(/\/[ab], line \d|options/g);
    expect(locations).toEqual(['/a, line 1', '/b, line 1', '/a, line 5', 'options', '/a, line 4']);
    expect(refusal(['/a'], { '/a': 'nonsense\n'.repeat(60) })).toMatch(/line 50\)\n\nThere are 10 more errors.$/);
    expect(refusal(['/a'], { '/a': 'include /a\n'.repeat(9) })).toContain('too deeply');
  });

  test('settings without effect are reported when they differ from their default', () => {
    const text = 'io-threads 4\nrepl-timeout 60\nactiverehashing no\nmaxmemory-policy allkeys-lru\nport 9';
    const { withoutEffect } = loadSettings(['/a'], world({ '/a': text }));
    expect(withoutEffect).toEqual(['io-threads', 'activerehashing']);
  });

  test.each([
    ['socket-mark-id 7', 'marks'],
    ['aof-timestamp-enabled yes', 'times'],
  ])('%s fails startup with a one-line error that names the file and line', (line, missing) => {
    const errorText = refusal(['/a'], { '/a': `port 1\n\n${line}\nhz 10` });
    expect(errorText).toMatch(/^\/a, line 3: '[a-z-]+' cannot be applied: this version has no [^\n]+$/);
    expect(errorText).toContain(missing);
    expect(errorText).not.toContain('secret');
  });

  test('an unsupported setting is accepted if its value is harmless or is overridden later', () => {
    const harmless = [
      'cluster-enabled no\ntls-port 0\ntls-cluster no\ntls-replication no\nreplicaof no one',
      'min-slaves-to-write 0\nmin-replicas-max-lag 5\nmasterauth x\ntls-cert-file /x',
      'aof-timestamp-enabled yes\naof-timestamp-enabled no',
    ];
    for (const text of harmless) {
      const { withoutEffect } = loadSettings(['/a'], world({ '/a': text }));
      expect(withoutEffect.filter((name) => !/^masterauth|^tls-cert|max-lag$/.test(name))).toEqual([]);
    }
    expect(() => loadSettings(['/a', '--socket-mark-id', '0'], world({ '/a': 'socket-mark-id 1' }))).not.toThrow();
  });

  test('user lines accumulate, and a duplicate name is rejected', () => {
    const text = 'user alice on >secret ~* +@all\nuser bob off "(+get ~b)"';
    expect(loadSettings(['/a'], world({ '/a': text })).values.get('user')).toBe(
      'alice on >secret ~* +@all\nbob off "(+get ~b)"',
    );
    const twice = refusal(['/a'], { '/a': `${text}\nuser alice off` });
    expect(twice).toContain('/a, line 3');
    expect(twice).toContain("Error in user declaration 'alice': Duplicate user found");
    expect(twice).not.toContain('secret');
  });

  test('a UTF-8 BOM is accepted, and UTF-16 and NUL bytes are rejected', () => {
    expect(shown(['/a'], { '/a': '\ufeffport 7' }, 'port')).toBe('7');
    expect(shown(['/a'], { '/a': 'include /b', '/b': '\ufeffport 7' }, 'port')).toBe('7');
    const bytes = (encoded: Buffer) => ({ ...world(), readFile: () => encoded, readStdin: () => encoded });
    for (const mark of ['\ufeff', '']) {
      const utf16 = Buffer.from(`${mark}port 7\r\n`, 'utf16le');
      for (const args of [['/a'], ['-']]) {
        expect(() => loadSettings(args, bytes(utf16))).toThrow(/UTF-16.* save it as UTF-8/);
        expect(() => loadSettings(args, bytes(utf16.swap16()))).toThrow(/UTF-16.* save it as UTF-8/);
        utf16.swap16();
      }
    }
    expect(refusal(['/a'], { '/a': 'port 7\n\nhz 1\0 0' })).toContain("'/a': line 3 has a NUL byte");
  });

  test('arbitrary bytes either load or throw a SettingsError', async () => {
    const byte = fc.oneof(
      fc.constantFrom(...'\0"\'\\ \t\r\n\v\f#x0-'),
      fc.nat(255).map((code) => String.fromCharCode(code)),
    );
    const word = fc.oneof(
      fc.constantFrom('port', 'save', 'include', 'user', 'rename-command', 'bind', 'shutdown-on-sigterm', '--', '-'),
      fc.array(byte, { maxLength: 8 }).map((bytes) => bytes.join('')),
    );
    const text = fc.array(word, { maxLength: 12 }).map((words) => words.join(' '));
    await fc.assert(
      fc.property(text, fc.array(word, { maxLength: 4 }), (file, options) => {
        const sources = { ...world(), readFile: () => Buffer.from(file, 'latin1'), listFiles: () => [] };
        try {
          expect(loadSettings(['/a', ...options], sources).values.size).toBe(SETTINGS.length);
        } catch (error) {
          expect(error).toBeInstanceOf(SettingsError);
        }
        // There cannot be more words than characters.
        expect(splitWords(file)?.length ?? 0).toBeLessThanOrEqual(file.length);
      }),
      { numRuns: 2000 },
    );
  });

  test('names are case-insensitive, aliases and obsolete names are accepted, and hz is clamped', () => {
    expect(shown(['/a'], { '/a': 'PORT 12' }, 'port')).toBe('12');
    expect(shown(['/a'], { '/a': 'lua-time-limit 12' }, 'busy-reply-threshold')).toBe('12');
    expect(shown(['/a'], { '/a': 'list-max-ziplist-entries 5\nhz 5000' }, 'hz')).toBe('500');
  });

  test('-v and --version request the version, and -h and --help the help', () => {
    expect([['-v'], ['--version'], ['-h'], ['--help'], ['--port', '1'], []].map(informationWanted)).toEqual([
      'version',
      'version',
      'help',
      'help',
      null,
      null,
    ]);
  });
});

describe('help for beginners', () => {
  test('the usage fits a screen and names the subcommands', () => {
    const lines = USAGE.split('\n');
    expect(lines.length).toBeLessThanOrEqual(24);
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(80);
    for (const name of ['cli', 'check']) expect(USAGE).toContain(`skein ${name} `);
  });

  test.each([
    ['chekc', "Did you mean 'skein check'?"],
    ['migrat', "Did you mean 'skein migrate'?"],
    ['serve', "'skein' alone starts the server"],
    ['redis', null],
    ['redis.conf', null],
    ['./a', null],
    ['--port', null],
  ])('the first argument %s gets a hint only if it looks like a mistaken subcommand', (name, hint) => {
    const refused = unknownSubcommand([name], (path) => path === 'redis');
    if (hint === null) expect(refused).toBe(null);
    else expect(refused).toContain(hint);
  });

  test.each([
    ['prot', 'port'],
    ['maxmemroy', 'maxmemory'],
    ['append-only', 'appendonly'],
    ['save', 'save'],
    ['nonsense', null],
    ['x', null],
  ])('the suggestion for %s is %s', (typed, meant) => {
    const names = SETTINGS.map((setting) => setting.name);
    expect(nearestWord(typed, names)).toBe(meant);
  });
});

describe('settings that change replies', () => {
  test.each([
    ['loadmodule /redisbloom.so error_rate 0.001 INITIAL_SIZE 7', 'bf-error-rate', '0.001'],
    ['bf-initial-size 9\nloadmodule /redisbloom.so INITIAL_SIZE 7', 'bf-initial-size', '9'],
    ['bf.bloom-capacity 9', 'bf-initial-size', '9'],
    ['loadmodule /redisearch.so NOGC MAXSEARCHRESULTS 50', 'search-max-search-results', '50'],
    ['loadmodule /redisearch.so MAXSEARCHRESULTS -1', 'search-max-search-results', '1000000'],
    ['search-min-stem-len 4', 'search-min-stem-len', '4'],
    ['search-max-prefix-expansions 4294967295', 'search-max-prefix-expansions', '2147483647'],
    ['locale-collate C', 'locale-collate', 'C'],
  ])('%j sets %s', (text, name, value) => {
    expect(shown(['/a'], { '/a': text }, name)).toBe(value);
  });

  test.each([
    'locale-collate de_DE.UTF-8',
    'lua-enable-deprecated-api yes',
    'cluster-blacklist-ttl 600',
    'search-on-timeout return',
    'search-min-stem-len 2',
    'search-max-prefix-expansions 200',
    'search-max-expansions 200',
    'json.max-document-size 1mb',
    'bf.bloom-memory-usage-limit 1mb',
    'loadmodule /redisearch.so EXTLOAD /scorer.so',
  ])('%s is refused', (text) => {
    expect(refusal(['/a'], { '/a': text })).toContain('this version has no');
  });
});

describe('files as people type them', () => {
  const read = (text: string, name: string) => shown(['/a.conf'], { '/a.conf': text }, name);

  test.each(['\n', '\r\n', '\r', '\r\r\n'])('lines may end with %j', (end) => {
    expect(read(['\ufeff# mine', 'port 7000', 'requirepass secret', ''].join(end), 'requirepass')).toBe('secret');
    expect(shown(['--requirepass-file', '/p'], { '/p': `\ufeffsecret${end} ${end}` }, 'requirepass')).toBe('secret');
  });

  test('an error in a file with CR line ends names its line', () => {
    expect(refusal(['/a.conf'], { '/a.conf': '# mine\rport 1\rport x\r' })).toContain('(/a.conf, line 3)');
  });

  test.each([
    ["durability-rule lock:*  always   # it's on disk", 'durability-rule', 'lock:* always'],
    ['bind 127.0.0.1\t# only this machine', 'bind', '127.0.0.1'],
    ['requirepass "a # b" # quoted', 'requirepass', 'a # b'],
    ['requirepass a#b', 'requirepass', 'a#b'],
    ['requirepass #b # comment', 'requirepass', '#b'],
    ['requirepass #', 'requirepass', '#'],
    ['rename-command FLUSHALL #', 'rename-command', '"FLUSHALL" "#"'],
    [`user ann on #${'a'.repeat(64)} # a hash`, 'user', `ann on #${'a'.repeat(64)}`],
  ])('a comment may follow the value, and any other # is part of it: %s', (line, name, value) => {
    expect(read(line, name)).toBe(value);
  });

  test.each([
    ['requirepass # none', 'wrong number of arguments'],
    ['port 7000 #mine', "A comment after a value must begin with '# '"],
    ['save 900 1 #', "A comment after a value must begin with '# '"],
    ['port\u00a07000', 'non-breaking space'],
    ['save \u201c\u201d', 'typographic quotes'],
    ['history-rule user:* 1M', 'the unit M is ambiguous'],
  ])('%s is refused with its cause', (line, cause) => {
    expect(refusal(['/a.conf'], { '/a.conf': line })).toContain(cause);
  });

  test('other units of a duration are case-insensitive', () => {
    expect(read('history-rule a 1H b 1m c 5MS', 'history-rule')).toBe('a 1h b 1m c 5ms');
  });

  test('an empty path of the configuration file is refused', () => {
    expect(refusal(['', '--port', '7000'])).toContain('the path is empty');
  });
});
