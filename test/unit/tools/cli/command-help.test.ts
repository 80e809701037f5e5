import { beforeAll, expect, test } from 'vitest';
import { CommandHelp } from '../../../../src/tools/cli/command-help.ts';
import { ReplyParser } from '../../../../src/tools/cli/reply-tree.ts';
import { InProcess } from '../../commands/in-process.ts';

let help: CommandHelp;
beforeAll(() => {
  const parser = new ReplyParser();
  parser.push(Buffer.from(new InProcess({ shards: 1 }).run('COMMAND', 'DOCS'), 'latin1'));
  help = new CommandHelp(parser.next()!);
});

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

test('help for a command, its subcommands, a group, an unknown topic and no topic', () => {
  expect(help.text(['dbsize'])).toMatch(/^ {2}DBSIZE\n {2}summary: .+\n {2}since: 1.0.0\n {2}group: server\n$/);
  expect(help.text(['object'])).toContain('  OBJECT ENCODING key\n');
  expect(help.text(['@hyperloglog'])).toContain('  PFCOUNT key [key ...]\n');
  expect(help.text(['nothing'])).toBe("There is no help for 'nothing'.\n");
  expect(help.text([])).toContain('help <command>');
});
