/**
 * Checks the performance goals of the JSON commands: CPU time per command without sockets, and memory relative to the
 * length of the JSON text.
 */
import { Args } from '../../src/resp/args.ts';
import { InProcess } from '../../test/unit/commands/in-process.ts';
import { print, tableHead, tableLine } from '../support/run-options.ts';

const ROUNDS = 300;
const MESSAGES = 820_000;
const server = new InProcess({ journalled: false });
const { dispatcher, reply, session } = server.parts();

/** A workload: commands that are executed in rotation. */
type Load = string[][];

/**
 * Returns the time of each workload in its best round, in µs per command. The workloads alternate. Rounds are short
 * enough that some run without preemption. They use the wall clock, because the CPU time clock may tick only every 4
 * ms.
 */
function micros(calls: number, ...loads: Load[]): number[] {
  const prepared = loads.map((load) => load.map((words) => Args.of(...words)));
  const rounds = range(ROUNDS, () => prepared.map((commands) => timeRound(calls, commands)));
  return loads.map((_, i) => Math.min(...rounds.map((round) => round[i])));
}

function timeRound(calls: number, commands: Args[]): number {
  const before = performance.now();
  for (let i = 0; i < calls; i++) {
    reply.rewind(0);
    dispatcher.dispatch(session, commands[i % commands.length]);
  }
  const ms = performance.now() - before;
  if (reply.buf[0] === '-'.charCodeAt(0)) throw new Error(reply.buf.toString('latin1', 0, reply.pos));
  reply.rewind(0);
  return (1000 * ms) / calls;
}

function section(title: string, note: string): void {
  print('', `## ${title}`, '', note, '', tableHead(['', 'measured', 'goal', '']));
}

function report(what: string, value: number, goal: number | null): void {
  const verdict = goal === null ? '' : value > goal ? 'missed' : 'met';
  print(tableLine([what, value.toFixed(2), goal === null ? '' : `≤ ${goal}`, verdict]));
}

function range<Item>(length: number, item: (i: number) => Item): Item[] {
  return Array.from({ length }, (_, i) => item(i));
}

const message = (id: number) => ({ id, role: 'user', read: true, text: 'Some words of a message. '.repeat(3) });
const chat = (messages: number) => JSON.stringify({ title: 'A chat', count: 1, messages: range(messages, message) });
const mapOf = (value: (i: number) => unknown) =>
  JSON.stringify(Object.fromEntries(range(50_000, (i) => [`id${i}`, value(i)])));

function wholeDocuments(): void {
  const text = chat(8);
  const dense = JSON.stringify(range(24, (i) => ({ id: i * 7, name: `a${i}`, ok: false, v: 1.5 })));
  const [set, jsonSet, denseSet] = micros(
    800,
    [['SET', 'string', text]],
    [['JSON.SET', 'chat', '$', text]],
    [['JSON.SET', 'dense', '$', dense]],
  );
  const [get, jsonGet, rootGet] = micros(
    4000,
    [['GET', 'string']],
    [['JSON.GET', 'chat']],
    [['JSON.GET', 'chat', '$']],
  );
  section('Documents of 1 KB', `With the same bytes, GET takes ${get.toFixed(2)} µs and SET ${set.toFixed(2)} µs.`);
  report('JSON.GET, × GET', jsonGet / get, 1.1);
  report('JSON.GET with the path `$`, × GET', rootGet / get, 1.1);
  report('JSON.SET of a chat with 35 members, µs more than SET', jsonSet - set, 3);
  report('JSON.SET of 96 short members, µs more than SET', denseSet - set, 3);
}

function memoryRatio(text: string, key = 'measured'): number {
  server.run('JSON.SET', key, '$', text);
  return Number(server.run('MEMORY', 'USAGE', key).slice(1)) / text.length;
}

function memory(): void {
  section('Memory', 'MEMORY USAGE, which includes the key, divided by the length of the text.');
  report('the worst of all chats of 1 to 32 KB', Math.max(...range(260, (i) => memoryRatio(chat(8 + i)))), 1.2);
  report('a chat of 100 MB', memoryRatio(chat(MESSAGES), 'large'), 1.2);
  report('100 embeddings of 1,536 numbers', memoryRatio(JSON.stringify(range(100, () => range(1536, Math.sin)))), 1.2);
  report('an object with 50,000 messages', memoryRatio(mapOf(message)), 1.2);
  report('an object with 50,000 numbers, 15 bytes a member', memoryRatio(mapOf((i) => i)), 1.2);
}

function changes(): void {
  const places = range(200, (i) => `$.messages[${(i * 7_368_787) % MESSAGES}]`);
  const item = JSON.stringify(message(0));
  const [increment, append, get, pop] = micros(
    200,
    places.map((place) => ['JSON.NUMINCRBY', 'large', `${place}.id`, '1']),
    [['JSON.ARRAPPEND', 'large', '$.messages', item]],
    places.map((place) => ['JSON.GET', 'large', place]),
    [['JSON.ARRPOP', 'large', '$.messages', '0']],
  );
  section('In a chat of 100 MB', 'µs per command.');
  report('JSON.NUMINCRBY at scattered paths', increment, 20);
  report('JSON.ARRAPPEND', append, 20);
  report('JSON.GET of one message', get, null);
  report('JSON.ARRPOP of the first message', pop, null);
}

print(`The best of ${ROUNDS} alternating runs, in one thread, without sockets and without AOF.`);
wholeDocuments();
memory();
changes();
print('', 'src/features/json/README.md explains the missed goals.');
