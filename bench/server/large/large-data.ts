/**
 * Compares Skein with stock redis-server: every command that is not O(1), on a million elements or keys, or on 100 MB. The fastest of the
 * rounds counts, because other load on the machine only makes them slower.
 *
 *   npx node bench/server/large/large-data.ts [--elements 1000000] [--rounds 3] [--only zunion] [--subject 'sorted sets'] [--name large-data]
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { COMMANDS } from '../../../src/features/list.ts';
import { SKEIN, STOCK } from '../../../test/support/server-command.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import type { LargeCase, LargeGroup } from './large-case.ts';
import { LARGE_GROUPS, WHY_SLOWER } from './large-cases.ts';
import { LargeClient, lastPayload, type Taken } from './large-client.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    elements: { ...text, default: '1000000' },
    rounds: { ...text, default: '3' },
    only: { ...text, default: '' },
    subject: { ...text, default: '' },
    name: { ...text, default: 'large-data' },
  },
});
const elements = Number(values.elements);
const rounds = Number(values.rounds);
const only = new RegExp(`^(${values.only || '.*'})$`);
const subject = new RegExp(`^(${values.subject || '.*'})$`);

const SERVERS = ['redis', '1 shard', '2 shards'] as const;
type Server = (typeof SERVERS)[number];
interface Row {
  readonly subject: string;
  readonly command: string;
  readonly name: string;
  readonly best: Partial<Record<Server, Taken>>;
}

async function start(server: Server): Promise<ServerProcess> {
  const readyWithinMs = 120_000;
  if (server === 'redis') return ServerProcess.start({ command: STOCK, readyWithinMs });
  const skeinOptions = { workers: 1, shards: server === '1 shard' ? 1 : 2 };
  return ServerProcess.start({ command: SKEIN, skeinOptions, readyWithinMs });
}

/** Commands of one key take the same time with any number of shards. */
function runsOn(server: Server, one: LargeCase): boolean {
  if (server === 'redis') return !one.isNewer;
  return server === '1 shard' || !COMMANDS.byId.some((command) => command.fullName === one.command && command.oneKey);
}

async function measure(server: ServerProcess, one: LargeCase): Promise<Taken> {
  const client = await LargeClient.connect(server.port, server.pid);
  const before = await client.send(one.before?.(elements) ?? []);
  const last = one.run.length > 1 ? lastPayload(before) : before;
  const { reply, ...taken } = await client.measure(one.run(elements, last));
  client.close();
  if (reply[0] === '-'.charCodeAt(0)) throw new Error(`${one.command}: ${reply.toString('latin1', 0, 200)}`);
  return taken;
}

const better = (a: Taken | undefined, b: Taken): Taken =>
  a === undefined ? b : { ms: Math.min(a.ms, b.ms), cpuMs: Math.min(a.cpuMs, b.cpuMs) };

async function compareGroup(group: LargeGroup): Promise<Row[]> {
  const cases = group.cases.filter((one) => only.test(one.command));
  if (cases.length === 0 || !subject.test(group.subject)) return [];
  const servers = new Map<Server, ServerProcess>();
  try {
    for (const name of SERVERS) {
      const server = await start(name);
      servers.set(name, server);
      const client = await LargeClient.connect(server.port, server.pid);
      await client.send(group.fill(elements));
      client.close();
    }
    const rows: Row[] = [];
    for (const one of cases) {
      const best: Row['best'] = {};
      for (let round = 0; round < rounds; round++) {
        for (const [name, server] of servers)
          if (runsOn(name, one)) best[name] = better(best[name], await measure(server, one));
      }
      const row = {
        subject: group.subject,
        command: one.command,
        name: `${one.command.replace('|', ' ').toUpperCase()} ${one.variant ?? ''}`.trim(),
        best,
      };
      rows.push(row);
      console.log(line(row));
    }
    return rows;
  } finally {
    for (const server of servers.values()) await server.remove();
  }
}

const HEAD = ['command', 'redis ms', 'skein ms', '×', 'CPU ×', '2 shards ms', '×', 'CPU ×'];

function line({ name, best }: Row): string {
  const { redis } = best;
  const cells = [name, redis?.ms.toFixed(1) ?? '–'];
  for (const server of ['1 shard', '2 shards'] as const) {
    const own = best[server];
    const ratio = (key: keyof Taken) => (own && redis ? (own[key] / redis[key]).toFixed(2) : '–');
    cells.push(own?.ms.toFixed(1) ?? '–', ratio('ms'), ratio('cpuMs'));
  }
  return `| ${cells.join(' | ')} |`;
}

/** Results of earlier calls with the same name and day. So a long comparison can be made subject by subject. */
function earlierRows(file: URL): Row[] {
  if (!existsSync(file)) return [];
  const earlier = JSON.parse(readFileSync(file, 'utf8')) as { elements: number; rows: Row[] };
  return earlier.elements === elements ? earlier.rows : [];
}

/** A table for each subject. Below it, the reasons why commands take more than twice the time of stock Redis. */
function markdown(title: string, rows: readonly Row[]): string {
  const count = elements.toLocaleString('en');
  const about = `${count} elements, ${cpus().length} CPUs, Node ${process.version}, 1 worker; the fastest of ${rounds} rounds.`;
  const parts = [`# ${title}`, about];
  for (const [heading, ofSubject] of Map.groupBy(rows, (row) => row.subject)) {
    const table = [`| ${HEAD.join(' | ')} |`, `|${' --- |'.repeat(HEAD.length)}`, ...ofSubject.map(line)];
    const slow = ofSubject.filter(({ best }) => (best['1 shard']?.cpuMs ?? 0) > 2 * (best.redis?.cpuMs ?? Infinity));
    const commands = [...new Set(slow.map((row) => row.command))];
    const notes = commands.flatMap((one) => (one in WHY_SLOWER ? [`- ${one.toUpperCase()}: ${WHY_SLOWER[one]}`] : []));
    parts.push(`## ${heading}`, table.join('\n'));
    if (notes.length > 0) parts.push(notes.join('\n'));
  }
  return `${parts.join('\n\n')}\n`;
}

const { name } = values;
const title = `${name}, ${new Date().toISOString().slice(0, 10)}`;
const directory = new URL('../../results/', import.meta.url);
const json = new URL(`${name}.json`, directory);
mkdirSync(directory, { recursive: true });
for (const group of LARGE_GROUPS) {
  const rows = await compareGroup(group);
  if (rows.length === 0) continue;
  const all = [...earlierRows(json).filter((row) => row.subject !== group.subject), ...rows];
  writeFileSync(json, `${JSON.stringify({ elements, rounds, rows: all }, null, 1)}\n`);
  writeFileSync(new URL(`${name}.md`, directory), markdown(title, all));
}
