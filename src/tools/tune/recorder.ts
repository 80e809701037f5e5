/**
 * Derives a workload from the statistics of a running Skein or Redis. It sends AUTH, INFO, HOTKEYS, CLIENT LIST and
 * CONFIG GET, nothing else.
 */
import { evidenceBetween, HOUSEKEEPING } from '../../diagnosis/evidence.ts';
import { type KeyShare, keySharesBetween } from '../../diagnosis/hot-key-shares.ts';
import { IMITATIONS, valuesIn } from './imitations.ts';
import type { Recording } from './recording.ts';
import { RequestTemplate } from './request-templates.ts';
import { ask, type InfoFields, infoFields, type ServerAccess, withServer } from './server-questions.ts';
import { type Observation, watch } from './server-watch.ts';
import { DURABILITIES, type Durability } from './trial-settings.ts';
import { DEFAULT_WORKLOAD, MAX, sumOf, type Workload } from './workload.ts';

/** The minimum share of the traffic for a key to count as hot. Smaller shares are within the sampling error. */
const HOT_KEY_SHARE = 0.01;
/**
 * The workload counts as single-shard if one shard has at least `share` of the command time, over at least `commands`
 * commands.
 */
const ONE_SHARD = { share: 0.99, commands: 10_000 };
/** The size of a reply without its value. */
const REPLY_BYTES = 7;

/** Returns how much a field of INFO grew. */
type Growth = (field: string) => number;

const limited = (name: keyof typeof MAX, value: number) => Math.min(MAX[name], Math.max(1, Math.round(value) || 1));

/** Returns the number in a field. It also reads the first number of `calls=3,usec=9` and `keys=3,expires=0`. */
function numberOf(info: InfoFields, field: string): number {
  return Number(/\d+/.exec(info.get(field) ?? '')?.[0] ?? 0);
}

function callsOf(info: InfoFields, grown: Growth): [string, number][] {
  const calls = new Map<string, number>();
  for (const field of info.keys()) {
    const name = /^cmdstat_([^|]+)/.exec(field)?.[1];
    if (name !== undefined && grown(field) > 0) calls.set(name, (calls.get(name) ?? 0) + grown(field));
  }
  return [...calls];
}

/** Estimates the value size at which the command mix would transfer `bytes` over the network. */
function valueBytesOf(mix: Workload['mix'], bytes: number, hitShare: number): number {
  let [values, frames] = [0, 0];
  for (const [name, calls] of Object.entries(mix)) {
    const { form, kind, returns = 0 } = IMITATIONS.get(name)!;
    const request = new RequestTemplate(form, kind, { ...DEFAULT_WORKLOAD, valueBytes: 0 });
    values += calls * (valuesIn(form) + returns * hitShare);
    frames += calls * (request.bytes.length + REPLY_BYTES * Math.max(1, returns));
  }
  return values === 0 ? DEFAULT_WORKLOAD.valueBytes : (bytes - frames) / values;
}

function clientBytes(info: InfoFields, grown: Growth): number {
  // Redis counts what it sends to replicas in its total, and Skein does not.
  const toReplicas = info.has('skein_version') ? 0 : grown('total_net_repl_output_bytes');
  return grown('total_net_input_bytes') + grown('total_net_output_bytes') - toReplicas;
}

/**
 * Counts the connections that sent a command within `seconds`, without replicas, monitors, subscribers and the
 * recorder.
 */
export function activeClients(list: string, seconds: number): number {
  const clients = [...list.matchAll(/ idle=(\d+) flags=(\w+)/g)];
  return clients.filter(([, idle, flags]) => Number(idle) <= seconds && !/[SOP]/.test(flags)).length - 1;
}

/** Derives a workload from two texts of INFO. `clients` is null if their number is not known. */
export function workloadBetween(
  first: string,
  last: string,
  clients: number | null,
): Pick<Recording, 'workload' | 'notImitated'> {
  const [before, after] = [infoFields(first), infoFields(last)];
  const grown: Growth = (field) => numberOf(after, field) - numberOf(before, field);
  if (grown('total_commands_processed') < 0) throw new Error('the statistics were reset during the recording');
  const all = callsOf(after, grown);
  const calls = all.filter(([name]) => !HOUSEKEEPING.test(name) && name !== 'cluster');
  const mix = Object.fromEntries(calls.filter(([name]) => IMITATIONS.has(name)));
  const notImitated = Object.fromEntries(calls.filter(([name]) => !IMITATIONS.has(name)));
  if (calls.length === 0) throw new Error('the server ran no application commands. Record while it is under load');
  if (Object.keys(mix).length === 0) throw new Error(`cannot imitate any of: ${Object.keys(notImitated).join(', ')}`);
  const [total, work] = [all, calls].map((some) => sumOf(some.map(([, count]) => count)));
  const lookups = grown('keyspace_hits') + grown('keyspace_misses');
  const bytes = ((clientBytes(after, grown) - first.length) * sumOf(Object.values(mix))) / work;
  const reads = grown('total_reads_processed') - (total - work);
  const keys = [...after.keys()].filter((field) => /^db\d+$/.test(field)).map((field) => numberOf(after, field));
  const workload: Workload = {
    ...DEFAULT_WORKLOAD,
    mix,
    valueBytes: limited('valueBytes', valueBytesOf(mix, bytes, lookups > 0 ? grown('keyspace_hits') / lookups : 1)),
    keys: limited('keys', sumOf(keys)),
    clients: limited('clients', clients ?? numberOf(after, 'connected_clients') - 1),
    pipeline: limited('pipeline', reads > 0 ? work / reads : 1),
  };
  return { workload, notImitated };
}

/**
 * Derives the workload's hot key parameters from HOTKEYS results. Network traffic is used as a proxy for the number of
 * calls, which HOTKEYS does not report.
 */
export function hotKeysOf(keys: readonly KeyShare[]): Pick<Workload, 'hotKeys' | 'hotPercent'> {
  const shares = keys.map(({ net }) => net).filter((share) => share >= HOT_KEY_SHARE);
  const total = sumOf(shares);
  // The effective number of keys (inverse Simpson index): with this many equally popular keys, two commands hit the
  // same key as often as with the real shares.
  const hotKeys = limited('hotKeys', total ** 2 / sumOf(shares.map((share) => share ** 2)));
  return { hotKeys, hotPercent: Math.min(100, Math.round(100 * total)) };
}

function slotsOf({ before, after }: Observation): Workload['slots'] {
  const seen = evidenceBetween(before, after);
  if (seen === null || seen.shards === 1 || seen.commands < ONE_SHARD.commands) return 'all';
  return seen.hottestShare >= ONE_SHARD.share ? 'one' : 'all';
}

/** Watches the server while `during` runs, for about `seconds`. */
export function record(
  server: ServerAccess,
  seconds: number,
  during: () => Promise<unknown>,
): Promise<Recording & Pick<Observation, 'notes'>> {
  return withServer(server, async (link) => {
    const observation = await watch(link, seconds, during);
    const { before, after, notes } = observation;
    // Hosted servers often refuse these two commands.
    const list = await ask(link, 'CLIENT', 'LIST').catch(() => null);
    const policy = (await ask(link, 'CONFIG', 'GET', 'appendfsync').catch(() => null))?.items[1]?.text ?? '';
    const known = Object.hasOwn(DURABILITIES, policy) ? (policy as Durability) : null;
    const { workload, notImitated } = workloadBetween(
      before.text,
      after.text,
      list && activeClients(list.text, seconds),
    );
    const keys = keySharesBetween(before.hotKeys, after.hotKeys);
    return {
      workload: { ...workload, ...hotKeysOf(keys ?? []), slots: slotsOf(observation) },
      fsync: after.info.get('aof_enabled') === '0' ? 'off' : known,
      notImitated,
      hotKeysUnknown: keys === null,
      notes,
    };
  });
}
