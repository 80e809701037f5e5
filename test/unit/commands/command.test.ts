import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Command, CommandTable } from '../../../src/engine/api/command.ts';
import type { CommandSpec } from '../../../src/engine/api/command-spec.ts';
import { keyPositions } from '../../../src/engine/api/spec/command-keys.ts';
import { NameTable } from '../../../src/engine/api/spec/name-table.ts';
import { FLAG, type KeySpec } from '../../../src/engine/api/spec/spec.ts';
import { keysFrom, oneKey } from '../../../src/engine/api/spec-parts.ts';
import { COMMAND_CAPACITY } from '../../../src/engine/stats/command-stats.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { Args } from '../../../src/resp/args.ts';

function spec(name: string, more: Partial<CommandSpec> = {}): CommandSpec {
  return {
    name,
    arity: -1,
    flags: [],
    keys: [],
    acl: [],
    since: '1.0.0',
    group: 'generic',
    summary: '',
    complexity: '',
    ...more,
  };
}

/** Builds Args as the request reader would. */
function argsOf(...words: string[]): Args {
  const args = new Args();
  args.buf = Buffer.from(words.join(' '), 'latin1');
  args.count = words.length;
  let at = 0;
  words.forEach((word, i) => {
    args.starts[i] = at;
    args.ends[i] = at + word.length;
    at += word.length + 1;
  });
  return args;
}

describe('the command table', () => {
  it('rejects more commands than the stats have capacity for', () => {
    const specs = (rows: number) => Array.from({ length: rows }, (_, i) => spec(`c${i}`));
    expect(new CommandTable(specs(COMMAND_CAPACITY)).byId.length).toBe(COMMAND_CAPACITY);
    expect(() => new CommandTable(specs(COMMAND_CAPACITY + 1))).toThrow('exceed the capacity of');
  });

  it('finds every command and subcommand in any case', () => {
    const swapCase = (text: string) =>
      text.replace(/[a-z]/g, (letter, at: number) => (at % 2 === 0 ? letter.toUpperCase() : letter));
    for (const command of COMMANDS.byId) {
      const words = command.fullName.split('|');
      expect(COMMANDS.lookup(argsOf(...words))).toBe(command);
      expect(COMMANDS.lookup(argsOf(...words.map(swapCase), 'x'))).toBe(command);
      expect(COMMANDS.byId[command.id]).toBe(command);
      if (!command.parent?.spec.hiddenSubcommands) expect(COMMANDS.byName(swapCase(command.fullName))).toBe(command);
    }
    expect(COMMANDS.lookup(argsOf('CLIENT', 'NOSUCH'))?.fullName).toBe('client');
    expect(COMMANDS.lookup(argsOf('CLIENT'))?.isContainer).toBe(true);
    expect(COMMANDS.byName('get|x')).toBeNull();
  });

  it('looks up random names case-insensitively with the same results as a Map', async () => {
    const name = fc.stringMatching(/^[a-d_\-0]{1,10}$/);
    const word = fc.oneof(
      name,
      fc.stringMatching(/^[a-dA-D_\-0]{1,10}$/),
      fc.uint8Array({ maxLength: 10 }).map((bytes) => Buffer.from(bytes).toString('latin1')),
    );
    await fc.assert(
      fc.property(fc.uniqueArray(name, { maxLength: 40 }), fc.array(word, { maxLength: 40 }), (names, words) => {
        const commands = names.map((one, id) => new Command(spec(one), id, null));
        const table = new NameTable(commands);
        const model = new Map(commands.map((command) => [command.spec.name, command]));
        for (const one of [...words, ...names, ...names.map((n) => n.toUpperCase())]) {
          const bytes = Buffer.from(`##${one}##`, 'latin1');
          const lower = one.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
          expect(table.find(bytes, 2, bytes.length - 2)).toBe(model.get(lower) ?? null);
        }
      }),
    );
  });

  it('rejects duplicate command names and unknown ACL categories', () => {
    expect(() => new CommandTable([spec('a'), spec('a')])).toThrow('two commands are named a');
    expect(() => new CommandTable([spec('long-name'), spec('long-name')])).toThrow('two commands');
    expect(() => new Command(spec('a', { acl: ['nosuch'] }), 0, null)).toThrow('no ACL category nosuch');
  });

  it('every command has a handler, a summary and a complexity', () => {
    for (const command of COMMANDS.byId) {
      expect(
        Number(command.run !== null) + Number(command.session !== null) + Number(command.isContainer),
        command.fullName,
      ).toBe(1);
      expect(command.spec.summary.length, command.fullName).toBeGreaterThan(10);
      expect(command.spec.complexity, command.fullName).not.toBe('');
      if (command.isWrite) expect(command.run, command.fullName).not.toBeNull();
      if (command.oneKey) expect(command.firstKey, command.fullName).toBeLessThan(Math.abs(command.arity));
    }
  });
});

describe('keys of commands', () => {
  const legacy = (...keys: KeySpec[]) => {
    const command = new Command(spec('x', { keys }), 0, null);
    return [command.firstKey, command.lastKey, command.keyStep, (command.flagBits & FLAG.movablekeys) !== 0];
  };

  it('are described by the legacy first key, last key and step where possible', () => {
    expect(legacy()).toEqual([0, 0, 0, false]);
    expect(legacy(oneKey(2, 'RO'))).toEqual([2, 2, 1, false]);
    expect(legacy(keysFrom(1, 'RO'))).toEqual([1, -1, 1, false]);
    expect(legacy(oneKey(1, 'RW'), oneKey(2, 'OW'))).toEqual([1, 2, 1, false]);
    expect(legacy(oneKey(2, 'OW'), keysFrom(3, 'RO'))).toEqual([2, -1, 1, false]);
    expect(legacy(oneKey(1, 'OW'), oneKey(3, 'RO'))).toEqual([1, 1, 1, true]);
    const keynum: KeySpec = { flags: ['RO'], begin: 1, find: { kind: 'keynum', keynumIndex: 0, firstKey: 1, step: 1 } };
    expect(legacy(keynum)).toEqual([0, 0, 0, true]);
    expect(legacy({ ...oneKey(1, 'RO'), flags: ['incomplete'] })).toEqual([1, 1, 1, true]);
  });

  it('are located by key specs with a range, step, limit or key count', () => {
    const positions = (keys: KeySpec[], ...words: string[]) => {
      const out = new Int32Array(words.length);
      const count = keyPositions(new Command(spec('x', { keys }), 0, null), argsOf(...words), out);
      return count < 0 ? count : [...out.subarray(0, count)];
    };
    const range = (begin: number, last: number, step: number, limit: number): KeySpec => ({
      flags: ['RO'],
      begin,
      find: { kind: 'range', last, step, limit },
    });
    expect(positions([range(1, -1, 1, 0)], 'x', 'a', 'b')).toEqual([1, 2]);
    expect(positions([range(1, -1, 2, 0)], 'x', 'a', '1', 'b', '2')).toEqual([1, 3]);
    expect(positions([range(1, -1, 1, 2)], 'x', 'a', 'b', '1', '2')).toEqual([1, 2]);
    expect(positions([range(2, 0, 1, 0)], 'x', 'a')).toBe(-1);
    const keynum: KeySpec = { flags: ['RO'], begin: 1, find: { kind: 'keynum', keynumIndex: 0, firstKey: 1, step: 1 } };
    expect(positions([keynum], 'x', '2', 'a', 'b', 'c')).toEqual([2, 3]);
    expect(positions([keynum], 'x', '0', 'a')).toEqual([]);
    expect(positions([keynum], 'x', '3', 'a', 'b')).toBe(-1);
    expect(positions([keynum], 'x', '-1', 'a')).toBe(-1);
    expect(positions([keynum], 'x', 'n', 'a')).toBe(-1);
  });
});

describe('commands that return the data they remove', () => {
  it('are those whose key specs all have the access and delete flags', () => {
    const takes = ({ flags }: KeySpec): boolean => flags.includes('access') && flags.includes('delete');
    const sinks = COMMANDS.byId.filter(({ spec: { keys } }) => keys.length > 0 && keys.every(takes));
    // These commands are excluded because their reply only reports success and does not contain the removed value.
    const silent = ['move', 'migrate', 'delex', 'delifeq'];
    // XREADGROUP counts too, because an entry is delivered to only one consumer.
    const expected = [...sinks.filter(({ fullName }) => !silent.includes(fullName)), COMMANDS.byName('xreadgroup')!];
    const names = (commands: readonly Command[]) => commands.map(({ fullName }) => fullName).sort();
    expect(names(COMMANDS.byId.filter(({ handsOut }) => handsOut))).toEqual(names(expected));
  });
});
