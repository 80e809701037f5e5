/** Runs clients that race on a few keys of one server, and records what they saw. */
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { History } from './history.ts';

/** Returns a seeded generator of integers in [0, `limit`). Adjacent seeds give unrelated sequences. */
export function dice(seed: number): (limit: number) => number {
  const choice = new SeededChoice(seed);
  return (limit) => choice.between(0, limit - 1);
}

export interface Race {
  readonly clients: number;
  /** Number of pipelines that each client sends, one after the other. */
  readonly pipelines: number;
  /** Number of commands per pipeline. */
  readonly depth: number;
  readonly seed: number;
  /** Generates a client's next command. `roll` is that client's random number generator. */
  readonly command: (roll: (limit: number) => number, client: number) => Command;
}

/** Runs a race to its end and returns all operations. */
export async function race(server: ServerProcess, plan: Race): Promise<History> {
  const history = new History();
  const connections = await Promise.all(Array.from({ length: plan.clients }, () => server.connect()));
  await Promise.all(
    connections.map(async (connection, client) => {
      const roll = dice(plan.seed * 1000 + client);
      for (let i = 0; i < plan.pipelines && !connection.isLost; i++)
        await onePipeline(history, connection, plan, client, roll);
      connection.close();
    }),
  );
  return history;
}

function onePipeline(
  history: History,
  connection: RespClient,
  plan: Race,
  client: number,
  roll: (limit: number) => number,
): Promise<void> {
  const commands = Array.from({ length: plan.depth }, () => plan.command(roll, client));
  return history.run(client, connection, commands);
}

/** Generates random single-key commands from the string model, on one of `keys`. Each value that is set is unique. */
export function singleKeyCommand(keys: readonly string[]): Race['command'] {
  let tokens = 0;
  return (roll) => {
    const key = keys[roll(keys.length)];
    const token = `t${tokens++}`;
    const choices: Command[] = [
      ['GET', key],
      ['GET', key],
      ['SET', key, token],
      ['SET', key, String(tokens)],
      ['GETSET', key, token],
      ['SETNX', key, token],
      ['APPEND', key, 'x'],
      ['INCR', key],
      ['DEL', key],
      ['GETDEL', key],
    ];
    return choices[roll(choices.length)];
  };
}

/**
 * Generates single-key commands like `singleKeyCommand`, with values of `valueBytes` bytes. Used for values large
 * enough to be copied outside the latch.
 */
export function longValueCommand(keys: readonly string[], valueBytes: number): Race['command'] {
  let tokens = 0;
  return (roll) => {
    const key = keys[roll(keys.length)];
    const value = `t${tokens++}:`.padEnd(valueBytes, String(tokens % 10));
    const choices: Command[] = [
      ['GET', key],
      ['GET', key],
      ['SET', key, value],
      ['SETNX', key, value],
      ['GETSET', key, value],
      ['APPEND', key, 'x'],
      ['GETDEL', key],
    ];
    return choices[roll(choices.length)];
  };
}

/**
 * Generates counter commands. Every lost or duplicated increment shows in the values, however deep the pipelines are.
 */
export function counterCommand(keys: readonly string[]): Race['command'] {
  return (roll) => {
    const key = keys[roll(keys.length)];
    return roll(8) === 0 ? ['GET', key] : ['INCR', key];
  };
}

/** Generates mostly multi-key commands on `keys`, a group of keys that spans several shards. */
export function groupCommand(keys: readonly string[]): Race['command'] {
  let tokens = 0;
  return (roll) => {
    const token = `t${tokens++}`;
    const one = roll(keys.length);
    const other = (one + 1 + roll(keys.length - 1)) % keys.length;
    const choices: Command[] = [
      ['MGET', ...keys],
      ['MGET', ...keys],
      ['MSET', ...keys.flatMap((key) => [key, token])],
      ['RENAME', keys[one], keys[other]],
      ['COPY', keys[one], keys[other]],
      ['MSETNX', ...keys.flatMap((key) => [key, token])],
      ['DEL', keys[one], keys[other]],
      ['SET', keys[one], token],
    ];
    return choices[roll(choices.length)];
  };
}
