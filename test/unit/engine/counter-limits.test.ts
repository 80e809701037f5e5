/**
 * Starts counters just below 2^31 and 2^32, and uses them across these limits (rule "counters outlast 32 bits"). The
 * counters of native-free-shm have such cases in their own tests.
 */
import { describe, expect, test } from 'vitest';
import { RECORD_LOG_WORDS } from '../../../native-free-shm/sync/shared-record-log.ts';
import { Heartbeat, TICK_MS } from '../../../src/embedded/join/link-data.ts';
import { createUsers, Users } from '../../../src/engine/acl/users.ts';
import { aclCatalog } from '../../../src/engine/api/session/permission.ts';
import { scriptSha } from '../../../src/engine/scripting/script-sha.ts';
import { createScriptSources, NOT_STORED, ScriptSources } from '../../../src/engine/scripting/script-sources.ts';
import { ClientRecords, createClientRecords } from '../../../src/engine/stats/client-records.ts';
import { NODE } from '../../../src/features/json/store/blocks.ts';
import { documentsOf } from '../../../src/features/json/store/documents.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { PART } from '../../../src/features/search/index/part-layout.ts';
import { indexesOf, LAST_SERIAL } from '../../../src/features/search/index/shard-indexes.ts';
import { JsonServer } from '../features/json/json-server.ts';
import { SearchServer } from '../features/search/search-server.ts';

const STEPS = Array.from({ length: 12 }, (_, i) => i);

describe.each([2 ** 31 - 4, 2 ** 32 - 4])('starting at %i', (start) => {
  test('a new hash stores a repeated field once', () => {
    const server = new JsonServer(undefined, { shards: 1 });
    server.access.spaces[0].values.hashes['freshVersion'] = start;
    for (const i of STEPS) {
      expect(server.call('HSET', i, 'a', 1, 'a', 2)).toBe(1);
      expect(server.call('HGETALL', i)).toEqual(['a', '2']);
    }
  });

  test('a new user never gets the number of another user', () => {
    const memory = createUsers();
    const catalog = aclCatalog(COMMANDS);
    const users = new Users({ memory, catalog, databaseCount: 16, opensChannels: () => false, announce() {} });
    users.set('old', []);
    new Int32Array(memory.control)[RECORD_LOG_WORDS] = start;
    for (const i of STEPS) expect(users.set(`user${i}`, [])).toBeNull();
    const numbers = [users.server, ...users.all()].map(({ number }) => number);
    expect(new Set(numbers).size).toBe(STEPS.length + 3);
  });

  test('new search indexes follow writes', () => {
    const server = new SearchServer({ shards: 1 });
    server.line('FT.CREATE i SCHEMA t TAG');
    server.keys('*');
    const indexes = indexesOf(server.parts().executor.ctx, 0);
    const { tools, keys } = indexes;
    // Words 5 and 6 count the keys that were added to the queue and taken from it.
    keys['words'].fill(start, 5, 7);
    tools.setDouble(keys.root, LAST_SERIAL, start);
    [...indexes['parts'].values()][0].set(PART.changes, start);
    for (const i of STEPS) {
      server.line(`FT.CREATE i${i} SCHEMA t TAG`);
      server.line(`FT.SEARCH i${i} *`);
      server.line(`HSET k t v${i}`);
      for (const name of ['i', `i${i}`])
        expect(server.line(`FT.SEARCH ${name} @t:{v${i}} NOCONTENT`)).toEqual([1, 'k']);
    }
    server.line('HSET k t last');
    const seen: number[] = [];
    for (const next of [start + 8, null]) keys.takeSome((_, done) => seen.push(done) && next);
    expect(seen).toEqual([0, start + 8]);
  });

  test('a JSON object finds the members of its old and new chunks', () => {
    const server = new JsonServer(64, { shards: 1 });
    const docs = documentsOf(server.access.spaces[0]);
    const newChunkId = docs.newChunkId.bind(docs);
    let calls = 0;
    // The second jump completes a cycle of the ids, while the earlier chunks still exist.
    docs.newChunkId = (node) => {
      if (++calls === 10 || calls === 20) docs.changeWord(node, NODE.nextId, calls === 10 ? start : 2 ** 32 - 4);
      return newChunkId(node);
    };
    server.call('JSON.SET', 'k', '$', '{}');
    for (let i = 0; i < 300; i++) server.call('JSON.SET', 'k', `$.member${i}`, i);
    expect(calls).toBeGreaterThan(30);
    for (let i = 0; i < 300; i++) expect(server.call('JSON.GET', 'k', `$.member${i}`)).toBe(`[${i}]`);
  });

  test('the script cache tells a new script from the removed one in its slot', () => {
    const sources = new ScriptSources(createScriptSources(16 * 1024));
    // Word 1 is the last serial number, which never exceeds 31 bits.
    sources['words'][1] = start % 2 ** 31;
    let removed = NOT_STORED;
    for (const i of STEPS) {
      const source = Buffer.from(`return ${i}`);
      const { handle } = sources.add(scriptSha(source), source, false, Number.POSITIVE_INFINITY);
      expect([sources.isStored(removed), sources.isStored(handle)]).toEqual([false, true]);
      sources.flush();
      removed = handle;
    }
  });

  test('a silent owner is overdue after its timeout, and not before', () => {
    for (const i of STEPS) {
      const heartbeat = new Heartbeat(2 * TICK_MS);
      new Int32Array(heartbeat.memory).fill(start + i);
      const startTick = heartbeat.ticks;
      for (const ticks of [1, 2, 3]) {
        heartbeat.tick();
        expect(heartbeat.isOverdue(startTick)).toBe(ticks === 3);
      }
    }
  });

  test('the ticket of a blocked client is claimed once, and a new watch ticket replaces the old one', () => {
    const records = new ClientRecords(createClientRecords(1, 1), 0);
    const record = records.open({ id: start, addr: '', laddr: '', fd: 7, nowMs: 0 });
    const index = records.claimIndex(record);
    records['i32'][index] = records['i32'][records.watchIndex(record)] = start;
    for (const _ of STEPS) {
      const ticket = records.newClaimTicket(record);
      expect([records.claim(index, ticket), records.claim(index, ticket)]).toEqual([true, false]);
      const tickets = [records.newWatchTicket(record), records.newWatchTicket(record)];
      expect(tickets.map((one) => records.watchTouched(record, one))).toEqual([true, false]);
    }
  });
});
