/**
 * A command that only ever gets errors is not fuzzed. If a new one fails here, give its arguments values in
 * argument-values.ts.
 */
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/features/list.ts';
import { seedOf } from '../../support/property-seed.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import { InProcess } from '../../unit/commands/in-process.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { DATABASES, LIBRARY } from './argument-values.ts';
import { CommandGenerator, LEFT_OUT, WRITE_COMMANDS } from './command-generator.ts';
import { collectPayloads, typeOfGroup, type Words } from './sample-keys.ts';

const SEED = seedOf('FUZZ_SEED');
const MAX_ATTEMPTS = 5000;
/** The messages of these commands are sent to replicas, but not written to the journal. */
const WITHOUT_RECORD = ['publish', 'spublish'];

test(`the generator makes each write command succeed and leave a record (FUZZ_SEED=${SEED})`, async () => {
  const server = new InProcess({ shards: 2, databases: DATABASES, settings: { 'proto-max-bulk-len': '1mb' } });
  const run = (words: Words): string => server.run(...words);
  const payloads = await collectPayloads((words) => decodeReply(Buffer.from(run(words), 'latin1')));
  const generator = new CommandGenerator(new SeededChoice(SEED), payloads);
  const missed = WRITE_COMMANDS.filter((command) => {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      for (const words of generator.sample(typeOfGroup(command.spec.group))) run(words);
      run(['FUNCTION', 'LOAD', 'REPLACE', LIBRARY]);
      run(['FT.CREATE', 'i', 'SCHEMA', 'z', 'TAG']);
      run(['FT.DICTADD', 'a', 'b']);
      server.effects();
      // In a transaction no command blocks.
      const reply = [['MULTI'], generator.line(command), ['EXEC']].map(run)[2];
      const hasRecord = server.effects().length > 0 || WITHOUT_RECORD.includes(command.fullName);
      if (hasRecord && !/^(\*1\r\n)?-/.test(reply)) return false;
    }
    return true;
  });
  expect(WRITE_COMMANDS.length).toBeGreaterThan(130);
  expect(missed.map(({ fullName }) => fullName)).toEqual([]);
});

test('every command in LEFT_OUT exists', () => {
  expect(COMMANDS.byId.map(({ fullName }) => fullName)).toEqual(expect.arrayContaining(Object.keys(LEFT_OUT)));
});
