import { beforeAll, expect, test } from 'vitest';
import { ReplyDecoder } from '../../../../src/resp/reply-decoder.ts';
import { CommandHelp } from '../../../../src/tools/cli/command-help.ts';
import { InProcess } from '../../commands/in-process.ts';

let help: CommandHelp;
beforeAll(() => {
  const parser = new ReplyDecoder();
  parser.push(Buffer.from(new InProcess({ shards: 1 }).run('COMMAND', 'DOCS'), 'latin1'));
  help = new CommandHelp(parser.next()!);
});

const FIELD = 'identifier [AS attribute] TEXT|TAG|NUMERIC|GEO|VECTOR [option [option ...]]';
const FIELDS = `${FIELD} [${FIELD} ...]`;

test.each([
  ['copy', 'source destination [DB destination-db] [REPLACE]'],
  ['copy a', 'destination [DB destination-db] [REPLACE]'],
  ['copy a b', '[DB destination-db] [REPLACE]'],
  ['COPY a b replace', '[DB destination-db]'],
  ['copy a b db 3', '[REPLACE]'],
  ['copy a b db 3 replace', ''],
  ['lpop l', '[count]'],
  ['lpop l 3', ''],
  ['expire k 10 nx', ''],
  ['config set port 1', 'parameter value [parameter value ...]'],
  [
    'ft.create i on json prefix 2 a b stopwords 0',
    `[LANGUAGE language] [TEMPORARY seconds] [SKIPINITIALSCAN] [IFNOTEXISTS] SCHEMA ${FIELDS}`,
  ],
  ['ft.create i prefix 3 a b c schema', FIELDS],
  ['ft.cursor read i', 'cursor-id [COUNT count]'],
  ['client', ''],
  ['nothing', ''],
  ['', ''],
])('after "%s" the hint is "%s"', (line, hint) => {
  expect(help.hint(line.split(' '))).toBe(hint);
});

test('commands and topics are completed in the case that was typed', () => {
  expect(help.completions('dbs')).toEqual(['dbsize']);
  expect(help.completions('CLIENT SETI')).toEqual(['CLIENT SETINFO']);
  expect(help.completions('help @hyp')).toEqual(['help @hyperloglog']);
});

test('help describes a command, its subcommands or a group, and reports an unknown topic', () => {
  expect(help.text(['dbsize'])).toMatch(/^ {2}DBSIZE\n {2}summary: .+\n {2}since: 1.0.0\n {2}group: server\n$/);
  expect(help.text(['object'])).toContain('  OBJECT ENCODING key\n');
  expect(help.text(['@hyperloglog'])).toContain('  PFCOUNT key [key ...]\n');
  expect(help.text(['nothing'])).toBe("There is no help for 'nothing'.\n");
  expect(help.text([])).toContain('help <command>');
});

test('the commands of search have help, hints and completion', () => {
  expect(help.completions('ft.a')).toEqual([
    'ft.aggregate',
    'ft.aliasadd',
    'ft.aliasdel',
    'ft.aliasupdate',
    'ft.alter',
  ]);
  expect(help.completions('FT.CURSOR R')).toEqual(['FT.CURSOR READ']);
  expect(help.text(['@search'])).toContain('  FT.DROPINDEX index [DD]\n');
  expect(help.text(['ft.aggregate'])).toContain('|GROUPBY nargs property [property ...] [REDUCE function nargs arg');
  const hint = help.hint('ft.search i * return 2 a b params 2 v x dialect 2'.split(' '));
  expect(hint).toContain('[LIMIT offset num]');
  expect(hint).not.toMatch(/RETURN|PARAMS|DIALECT/);
});
