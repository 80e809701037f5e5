/** Once a run is quiet, replicas and members must equal their source, and each index must equal its keys. */
import { inspect } from 'node:util';
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { type Reply, ReplyError } from '../../../support/reply-reader.ts';
import type { Request } from '../history.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import { callAll } from '../workload/connection.ts';
import { INDEXES } from '../workload/units.ts';
import { EPOCH_MS } from '../world/machine.ts';
import { policyOf } from './recovery.ts';
import { ABSENT, keyId, type State } from './values.ts';

const QUERIES = ['*', '@a:{a|1|12}', 'a|b|x', '@c:[0 +inf]', '@n:[0 +inf]'];
/** The index that `findStaleIndex` builds. A follower may still have it for a moment afterwards. */
const OWN_INDEX = 'fresh';
/** A key that changes by itself before this time is left out of the results of queries. */
const LASTING_MS = 10 ** 8;

const search = (index: string, query: string): Words => ['FT.SEARCH', index, query, 'NOCONTENT', 'LIMIT', '0', '1000'];

/** Returns a difference between two servers that must be equal, or null. */
export async function findDifference(run: Run): Promise<string | null> {
  const { probe } = run;
  for (const [source, ...copies] of run.topology.copies()) {
    const expected = probe.readAll(source.life);
    for (const copy of copies) {
      const difference = describeDifference(run, expected, probe.readAll(copy.life), (id) => {
        if (isExempt(source, id)) run.history.reach('a follower may lack a key: a durability rule omits it');
        return !isExempt(source, id);
      });
      if (difference === null) continue;
      const { id, wanted, had } = difference;
      run.suspectedKeys = [id];
      return `${id} differs\n  ${source.name}: ${wanted}\n  ${copy.name}: ${had}`;
    }
  }
  for (const servers of run.topology.copies()) {
    const texts = await Promise.all(servers.map((server) => describeOtherState(run, server)));
    const other = texts.findIndex((text) => text !== texts[0]);
    if (other > 0)
      return `libraries or definitions differ\n  ${servers[0].name}: ${texts[0]}\n  ${servers[other].name}: ${texts[other]}`;
  }
  return null;
}

/** Returns a key whose values differ, with the beginnings of both values, or null. */
export function describeDifference(
  { probe, twin }: Run,
  expected: State,
  found: State,
  isChecked: (id: string) => boolean,
): { id: string; wanted: string; had: string } | null {
  for (const id of new Set([...expected.keys(), ...found.keys()])) {
    const [want, have] = [expected.get(id) ?? ABSENT, found.get(id) ?? ABSENT];
    if (twin.isSameCopy(want, have, probe.horizonMs) || !isChecked(id)) continue;
    const [wanted, had] = [want, have].map((value) => twin.visibleAt(value, probe.horizonMs));
    return { id, wanted: wanted.slice(0, 600), had: had.slice(0, 600) };
  }
  return null;
}

/** Returns a query for which an index that has followed the writes differs from one that is built now, or null. */
export async function findStaleIndex(run: Run): Promise<string | null> {
  const [[source]] = run.topology.copies();
  for (const [name, definition] of Object.entries(INDEXES)) {
    if (maySkipKeys(run, name)) continue;
    const create = ['FT.CREATE', OWN_INDEX, ...definition.split(' ')];
    const searches = QUERIES.flatMap((query) => [search(name, query), search(OWN_INDEX, query)]);
    const replies = await callAll(run, source.ip, [create, ...searches, ['FT.DROPINDEX', OWN_INDEX]], 5000);
    if (replies === null) return `${source.name} does not answer`;
    const dropped = replies.at(-1);
    if (dropped instanceof ReplyError && /^(TRYAGAIN|UNKNOWN|CLUSTERDOWN)/.test(dropped.message))
      return dropped.message;
    for (const [i, query] of QUERIES.entries()) {
      const [old, fresh] = replies.slice(1 + 2 * i, 3 + 2 * i).map(foundKeys);
      if (old === null || fresh === null) run.history.reach('an index is not checked: a query gets an error');
      else if (old.join() !== fresh.join())
        return `${query} finds [${old}] in the index ${name}, but [${fresh}] in a new one`;
      else if (old.length > 0) run.history.reach('an index finds the same keys as a new one');
    }
  }
  return null;
}

/** Returns the sorted keys in a reply of FT.SEARCH, or null for an error. */
function foundKeys(reply: Reply): string[] | null {
  if (!(reply instanceof Map)) return null;
  return (reply.get('results') as Map<string, string>[]).map((hit) => hit.get('id')!).sort();
}

/** SKIPINITIALSCAN applies only on the server that has received it, and until a restart (docs/guide/search.md). */
function maySkipKeys({ history }: Run, index: string): boolean {
  const skips = (words: Words) => words[1] === index && words.some((word) => /^SKIPINITIALSCAN$/i.test(word));
  // In a transaction, the error may be the reply to another call.
  const hasFailed = ({ unit, replies }: Request) =>
    unit.lines.length === 1 && replies?.[unit.resultAt].includes('-ERR');
  const maySkip = history.executions.some(({ request }) => request?.unit.lines.some(skips) && !hasFailed(request));
  if (maySkip) history.reach('an index is not checked: it has skipped its first scan');
  return maySkip;
}

/** In a Raft group, a key with the policy `none` exists only on the leader. */
function isExempt({ settings }: Server, id: string): boolean {
  return settings['raft-peers'] !== undefined && policyOf(settings, id) === POLICY.none;
}

/**
 * Describes the function libraries, the dictionaries, the definitions and synonyms of the indexes, and the keys that
 * some queries find. The keys that are left out are added to `omitted`, so that a later description also omits a hash
 * whose fields have expired since.
 */
export async function describeOtherState(run: Run, server: Server, omitted = new Set<string>()): Promise<string> {
  // With READONLY, a follower answers from its own data.
  const call = async (commands: Words[]) =>
    (await callAll(run, server.ip, [['READONLY'], ...commands], 5000))?.slice(1) ?? [];
  const [libraries, dictionaries, names] = await call([
    ['FUNCTION', 'LIST', 'WITHCODE'],
    ['FT._LIST', 'DICTIONARIES'],
    ['FT._LIST'],
  ]);
  const indexes = Array.isArray(names) ? (names as string[]).filter((name) => name !== OWN_INDEX).sort() : [];
  const infos = await call(indexes.map((name) => ['FT.INFO', name]));
  const synonyms = await call(indexes.map((name) => ['FT.SYNDUMP', name]));
  const complete = indexes.filter((name) => !maySkipKeys(run, name));
  const found = await call(complete.flatMap((name) => QUERIES.map((query) => search(name, query))));
  // Keys that no query finds count too, because a hash is not indexed until its malformed field has expired.
  // The comparison begins before the run, because the clock of a server may have jumped back.
  for (const [id, value] of run.probe.readAll(server.life))
    if (indexes.length > 0 && run.twin.visibleAt(value, 0) !== run.twin.visibleAt(value, EPOCH_MS + LASTING_MS))
      omitted.add(id);
  const lasts = (key: string): boolean => !omitted.has(keyId(0, key)) && !isExempt(server, keyId(0, key));
  const keysOf = (reply: Reply) => foundKeys(reply)?.filter(lasts) ?? reply;
  const definitionOf = (info: Reply) =>
    info instanceof Map ? ['index_name', 'index_definition', 'attributes'].map((part) => info.get(part)) : info;
  const show = (value: unknown): string =>
    inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: null, maxStringLength: null });
  return show([
    Array.isArray(libraries) ? libraries.map(show).sort() : libraries,
    dictionaries,
    synonyms,
    infos.map(definitionOf),
    found.map(keysOf),
  ]);
}
