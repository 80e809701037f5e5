/** The goals of JSON: CPU time per command without sockets, and memory beside the length of the text. It has no options. */

import { Args } from '../../src/resp/args.ts';
import { InProcess } from '../../test/unit/commands/in-process.ts';

const ROUNDS = 9;
const server = new InProcess({ journalled: false });
const { dispatcher, reply, session } = server.parts();

/** Returns the least CPU time of a round, in µs per command. The commands take turns. */
function micros(calls: number, ...commands: string[][]): number {
  const all = commands.map((words) => Args.of(...words));
  let best = Number.POSITIVE_INFINITY;
  for (let round = 0; round < ROUNDS; round++) {
    const before = process.threadCpuUsage();
    for (let i = 0; i < calls; i++) {
      reply.rewind(0);
      dispatcher.dispatch(session, all[i % all.length]);
    }
    const { user, system } = process.threadCpuUsage(before);
    best = Math.min(best, (user + system) / calls);
    if (reply.buf[0] === '-'.charCodeAt(0)) throw new Error(reply.buf.toString('latin1', 0, reply.pos));
  }
  reply.rewind(0);
  return best;
}

function report(what: string, value: number, goal: number): void {
  console.log(`${what.padEnd(48)} ${value.toFixed(2).padStart(6)}  goal ${goal}${value > goal ? '  MISSED' : ''}`);
}

const range = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));
const message = (id: number) => ({ id, role: 'user', read: true, text: 'Some words of a message. '.repeat(3) });
const small = JSON.stringify({ title: 'A chat', count: 1, messages: range(8, message) });
server.run('SET', 'string', small);
const get = micros(200_000, ['GET', 'string']);
const set = micros(200_000, ['SET', 'string', small]);
const jsonSet = micros(30_000, ['JSON.SET', 'small', '$', small]);
console.log(`${small.length} bytes: GET ${get.toFixed(2)} µs, SET ${set.toFixed(2)} µs`);
report('JSON.GET / GET', micros(200_000, ['JSON.GET', 'small']) / get, 1.1);
report('JSON.SET - SET, µs', jsonSet - set, 3);

const MESSAGES = 820_000;
const texts = {
  small,
  'a list of 100 MB': JSON.stringify({ count: 1, messages: range(MESSAGES, message) }),
  'a map of messages': JSON.stringify(Object.fromEntries(range(50_000, (i) => [`id${i}`, message(i)]))),
  'a map of numbers': JSON.stringify(Object.fromEntries(range(50_000, (i) => [`id${i}`, i]))),
};
for (const [key, text] of Object.entries(texts)) {
  server.run('JSON.SET', key, '$', text);
  report(`memory / text, ${key}`, Number(server.run('MEMORY', 'USAGE', key).slice(1)) / text.length, 1.2);
}

const LARGE = 'a list of 100 MB';
const increments = range(200, (i) => ['JSON.NUMINCRBY', LARGE, `$.messages[${(i * 7_368_787) % MESSAGES}].id`, '1']);
report('JSON.NUMINCRBY in 100 MB, µs', micros(5000, ...increments), 20);
report(
  'JSON.ARRAPPEND in 100 MB, µs',
  micros(5000, ['JSON.ARRAPPEND', LARGE, '$.messages', JSON.stringify(message(0))]),
  20,
);
