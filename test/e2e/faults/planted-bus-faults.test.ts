/**
 * Mutation tests: each planted fault breaks one rule of the cluster bus in the product's source, and the simulation
 * must detect it.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';

const ELECTIONS = 'src/features/cluster/bus/elections.ts';
const VIEW = 'src/features/cluster/bus/bus-view.ts';

const FAULTS: readonly (Plant & { name: string; finding: RegExp })[] = [
  {
    name: 'a vote is sent before the save',
    file: ELECTIONS,
    text: "state.afterSave({ type: 'vote', candidate, epoch });",
    replacement: 'state.changed(); sendVote(state, candidate, epoch);',
    finding: /votes in epoch \d+ before the save/,
  },
  {
    name: 'a restart forgets the current epoch',
    file: VIEW,
    text: 'state.currentEpoch = config.currentEpoch;',
    replacement: '',
    finding: /lets its current epoch fall to \d/,
  },
  {
    name: 'a restart forgets the last vote',
    file: VIEW,
    text: 'state.lastVoteEpoch = config.lastVoteEpoch;',
    replacement: '',
    finding: /saves a lower lastVoteEpoch/,
  },
  {
    name: 'a master votes for each candidate',
    file: ELECTIONS,
    text: 'epoch <= state.lastVoteEpoch',
    replacement: 'false',
    finding: /votes twice in epoch \d/,
  },
  {
    name: 'one vote wins',
    file: ELECTIONS,
    text: 'countVotes(state, election) < state.quorum()',
    replacement: 'countVotes(state, election) < 1',
    finding: /wins epoch \d+ with 1 of/,
  },
  {
    name: 'TAKEOVER takes an epoch that is in use',
    file: 'src/features/cluster/bus/bus-commands.ts',
    text: 'state.currentEpoch + 1',
    replacement: 'state.currentEpoch',
    finding: /without a vote, but knows epoch \d/,
  },
  {
    name: 'an imported slot gets no new epoch',
    file: 'src/features/cluster/bus/ownership-commands.ts',
    text: 'bumpEpoch(state);',
    replacement: ';',
    finding: /imports a slot in epoch \d/,
  },
  {
    name: 'a claim with an equal epoch wins',
    file: 'src/features/cluster/bus/slot-claims.ts',
    text: 'owner.epoch >= epoch',
    replacement: 'owner.epoch > epoch',
    finding: /gives up slot \d/,
  },
  {
    name: 'a node serves slots before the save',
    file: VIEW,
    text: 'own.slots = subtract(own.slots, gained);',
    replacement: '',
    finding: /\d serves slots/,
  },
  {
    name: 'an epoch collision is not resolved',
    file: 'src/features/cluster/bus/slot-claims.ts',
    text: 'resolveCollision(state, sender, header.epoch);',
    replacement: '',
    finding: /no agreement after healing: \w/,
  },
];

test.each(FAULTS)('the simulation detects a planted fault: $name', async (fault) => {
  const { nodeOptions, env } = planted([fault]);
  const args = [...nodeOptions, join(import.meta.dirname, '../../simulation/cluster/simulate-bus.ts')];
  const options = { env: { ...process.env, ...env, BUS_SEED: '1', BUS_SEEDS: '1000' }, timeout: 200_000 };
  const errors = await new Promise((done) => execFile(process.execPath, args, options, (_, __, text) => done(text)));
  expect(errors).toMatch(fault.finding);
});
