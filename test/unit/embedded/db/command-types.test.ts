import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CORE_RESULTS } from '../../../../src/commands/command-results.ts';
import { CORE_COMMANDS } from '../../../../src/commands/command-table.ts';
import { commandTypes } from '../../../../src/embedded/db/command-types.ts';
import { allSignatures } from '../../../../src/embedded/db/typed-methods.ts';

test('db-commands.ts is up to date: node src/embedded/db/command-types.ts > src/embedded/db/db-commands.ts', () => {
  const committed = readFileSync(new URL('../../../../src/embedded/db/db-commands.ts', import.meta.url), 'utf8');
  expect(committed).toBe(commandTypes());
});

test('each method of the core has the type of its result in command-results.ts, and each type there has a method', () => {
  const commands = allSignatures().map(({ command }) => command);
  const ofCore = commands.filter((command) => CORE_COMMANDS.includes((command.parent ?? command).spec));
  expect(ofCore.map(({ fullName }) => fullName).filter((name) => !CORE_RESULTS.has(name))).toEqual([]);
  expect([...CORE_RESULTS.keys()].filter((name) => !commands.some(({ fullName }) => fullName === name))).toEqual([]);
});

test('no method has two options with one name', () => {
  for (const { name, parts, options } of allSignatures())
    expect(parts.filter(({ kind }) => kind === 'option').length, name).toBe(options.size);
});
