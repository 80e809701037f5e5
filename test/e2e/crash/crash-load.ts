/**
 * Clients that write to disjoint keys until the server dies. Each client records the commands that it sent, in order,
 * and which of them were acknowledged.
 */

import { decodeReply, type Reply } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { STRING_MODEL } from '../checkers/string-model.ts';

export type KeyValues = ReadonlyMap<string, string>;

/** One client's commands in the order in which they take effect. */
export interface ClientHistory {
  readonly client: number;
  readonly keys: readonly string[];
  readonly commands: Command[];
  /** states[i]: the client's keys after the first i commands. */
  readonly states: KeyValues[];
  /** The time at which the reply to command i arrived, on this process's clock. Replies arrive in order. */
  readonly ackedAtMs: number[];
}

type Roll = (limit: number) => number;
/** Returns a client's next command. `token` is a value that no other command writes. */
type NextCommand = (roll: Roll, keys: readonly string[], token: string) => Command;

/** The keys and commands of a load. */
export interface Mix {
  readonly keysPerClient: number;
  /** Chooses the kind of commands for one pipeline. */
  readonly nextPipeline: (roll: Roll) => NextCommand;
}

export interface Load {
  readonly clients: number;
  readonly seed: number;
  /** Number of pipelines per client. A client stops early if the server dies. */
  readonly pipelines: number;
  readonly maxDepth: number;
  /** By default, each client has few keys, and single-key and multi-key commands alternate at random. */
  readonly mix?: Mix;
  /** This is called after every reply with the number of replies so far. */
  readonly onAnswer?: (answers: number) => void;
}

const FEW_KEYS: Mix = { keysPerClient: 7, nextPipeline: () => anyCommand };
/**
 * Each pipeline has only single-key commands, or only MSET and DEL, which both form sorted batches, or also MGET, whose
 * batches keep program order.
 */
export const BULK: Mix = {
  keysPerClient: 32,
  nextPipeline: (roll) => [singleKeyCommand, singleKeyCommand, multiKeyCommand, multiKeyWriteOrRead][roll(4)],
};

function keysOf(client: number, { keysPerClient }: Mix): string[] {
  return Array.from({ length: keysPerClient }, (_, n) => `c${client}:${n}`);
}

function singleKeyCommand(roll: Roll, keys: readonly string[], token: string): Command {
  const key = keys[roll(keys.length)];
  const choices: Command[] = [
    ['SET', key, token],
    ['SET', key, token.padEnd(1 + roll(300), '.')],
    ['APPEND', key, 'x'],
    ['INCR', key],
    ['GETDEL', key],
    ['SETNX', key, token],
  ];
  return choices[roll(choices.length)];
}

function multiKeyCommand(roll: Roll, keys: readonly string[], token: string): Command {
  const some = [...new Set(Array.from({ length: 2 + roll(4) }, () => keys[roll(keys.length)]))];
  return roll(4) === 0 ? ['DEL', ...some] : ['MSET', ...some.flatMap((key) => [key, token])];
}

function multiKeyWriteOrRead(roll: Roll, keys: readonly string[], token: string): Command {
  return roll(4) === 0 ? ['MGET', ...keys.slice(0, 3)] : multiKeyCommand(roll, keys, token);
}

function anyCommand(roll: Roll, keys: readonly string[], token: string): Command {
  const one = keys[roll(keys.length)];
  const other = keys[(keys.indexOf(one) + 1 + roll(keys.length - 1)) % keys.length];
  const choices: Command[] = [
    ['SET', one, token],
    ['SET', one, token.padEnd(1 + roll(3000), '.')],
    ['APPEND', one, 'x'],
    ['INCR', one],
    ['DEL', one, other],
    ['MSET', ...keys.slice(roll(3)).flatMap((key) => [key, token])],
    ['MSET', one, token, other, token],
    ['RENAME', one, other],
    ['RENAME', one, other],
    ['COPY', one, other],
    ['GETDEL', one],
    ['SETNX', one, token],
  ];
  return choices[roll(choices.length)];
}

/**
 * Runs a load and returns each client's history. `before` gives the initial values of each client's keys. Throws if a
 * reply differs from the model's.
 */
export async function runLoad(
  server: ServerProcess,
  load: Load,
  before: readonly KeyValues[] = [],
): Promise<ClientHistory[]> {
  const { mix = FEW_KEYS } = load;
  let answers = 0;
  const histories = Array.from({ length: load.clients }, (_, client): ClientHistory => {
    const initial = before[client] ?? new Map<string, string>();
    return { client, keys: keysOf(client, mix), commands: [], states: [initial], ackedAtMs: [] };
  });
  const answered = () => load.onAnswer?.(++answers);
  await Promise.all(
    histories.map(async (history) => {
      const connection = await server.connect();
      const roll = dice(load.seed * 100 + history.client);
      for (let i = 0; i < load.pipelines && !connection.isLost; i++) {
        const depth = 1 + roll(load.maxDepth);
        const nextCommand = mix.nextPipeline(roll);
        const next = () =>
          nextCommand(roll, history.keys, `v${history.client}.${load.seed}.${history.commands.length}`);
        await sendPipeline(connection, history, next, depth, answered);
      }
      connection.close();
    }),
  );
  return histories;
}

async function sendPipeline(
  connection: RespClient,
  history: ClientHistory,
  nextCommand: () => Command,
  depth: number,
  answered: () => void,
): Promise<void> {
  const { commands, states } = history;
  const expected: Reply[] = [];
  const burst: Command[] = [];
  for (let i = 0; i < depth; i++) {
    const command = nextCommand();
    const { state, output } = STRING_MODEL.apply(states[states.length - 1], command);
    burst.push(command);
    commands.push(command);
    states.push(state);
    expected.push(output);
  }
  const replies = connection.pipelineEach(burst);
  for (let i = 0; i < depth; i++) {
    let bytes: Buffer;
    try {
      bytes = await replies[i];
    } catch {
      return; // The connection is lost, so the rest of this pipeline stays unacknowledged.
    }
    const reply = decodeReply(bytes);
    if (!STRING_MODEL.same(reply, expected[i])) {
      throw new Error(`${burst[i].join(' ')}: got ${JSON.stringify(reply)}, expected ${JSON.stringify(expected[i])}`);
    }
    history.ackedAtMs.push(performance.now());
    answered();
  }
}

/** Returns the server's values for each client's keys. */
export async function readBack(server: ServerProcess, clients: number, mix = FEW_KEYS): Promise<KeyValues[]> {
  const connection = await server.connect();
  const found: KeyValues[] = [];
  for (let client = 0; client < clients; client++) {
    const keys = keysOf(client, mix);
    const values = (await connection.must('MGET', ...keys)) as (string | null)[];
    found.push(new Map(keys.flatMap((key, i) => (values[i] === null ? [] : [[key, values[i]]]))));
  }
  connection.close();
  return found;
}
