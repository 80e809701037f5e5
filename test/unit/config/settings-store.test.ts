import { Worker } from 'node:worker_threads';
import { describe, expect, test } from 'vitest';

import { type ConfigSetContext, configGet, configSet } from '../../../src/config/settings-config.ts';
import { SettingsStore } from '../../../src/config/settings-store.ts';
import { INDEX, SETTINGS } from '../../../src/config/settings-table.ts';
import { globMatch } from '../../../src/storage/keyspace/patterns/glob.ts';

function fresh(initial: Record<string, string> = {}): SettingsStore {
  return new SettingsStore(SettingsStore.create(new Map(Object.entries(initial))));
}

function context(parts: Partial<ConfigSetContext> = {}): ConfigSetContext {
  return {
    localClient: true,
    loading: false,
    directory: (_base, path) => path,
    apply: () => null,
    askAcceptor() {},
    areFilesChanging: () => false,
    warn() {},
    ...parts,
  };
}

function get(store: SettingsStore, name: string): string {
  return configGet(store, [name], globMatch)[0][1];
}

describe('SettingsStore', () => {
  test('a new store has the defaults plus the given values', () => {
    const store = fresh({ maxmemory: '1gb', 'lua-time-limit': '7', appendfsync: 'always' });
    for (const row of SETTINGS) {
      if (['maxmemory', 'busy-reply-threshold', 'appendfsync'].includes(row.name)) continue;
      expect([row.name, store.value(row.name)]).toEqual([row.name, row.defaultValue]);
    }
    expect(store.values[INDEX.maxmemory]).toBe(2 ** 30);
    expect([
      store.text('busy-reply-threshold'),
      store.text('appendfsync'),
      store.number('appendfsync'),
      store.flag('rdbchecksum'),
    ]).toEqual(['7', 'always', 1, true]);
    expect(() => fresh({ nonsense: '1' })).toThrow('there is no setting nonsense');
    expect(() => fresh({ port: 'x' })).toThrow('port: argument');
  });

  test('a text setting with several numbers also stores them in its numeric slots', () => {
    const store = fresh();
    expect(configSet(store, [['client-output-buffer-limit', 'replica 1mb 2kb 3 normal 5 6 7']], context())).toBe(null);
    const at = INDEX['client-output-buffer-limit'];
    expect([...store.values.slice(at, at + 9)]).toEqual([5, 6, 7, 2 ** 20, 2048, 3, 33554432, 8388608, 60]);
  });

  test('another store on the same memory sees a change and a new epoch', () => {
    const memory = SettingsStore.create(new Map());
    const one = new SettingsStore(memory);
    const two = new SettingsStore(memory);
    const epoch = two.epoch;
    expect(two.text('requirepass')).toBe('');
    expect(
      configSet(
        one,
        [
          ['requirepass', 'secr\xffet'],
          ['timeout', '7'],
        ],
        context(),
      ),
    ).toBe(null);
    expect([two.text('requirepass'), two.number('timeout'), two.epoch]).toEqual(['secr\xffet', 7, epoch + 2]);
    expect(two.path('dir')).toBe('.');
  });

  test('listeners run when registered, and once after each change', () => {
    const memory = SettingsStore.create({ hz: 10 });
    const store = new SettingsStore(memory);
    const seen: number[] = [];
    store.onChange(() => seen.push(store.number('hz')));
    store.refresh();
    seen.length = 1;
    configSet(new SettingsStore(memory), [['hz', '20']], context());
    expect(seen).toEqual([10]);
    store.refresh();
    store.refresh();
    expect(seen).toEqual([10, 20]);
  });

  test('texts that exceed the shared capacity are rejected and change nothing', () => {
    const store = fresh({ requirepass: 'old' });
    const error = configSet(
      store,
      [
        ['timeout', '3'],
        ['requirepass', 'x'.repeat(2 ** 20)],
      ],
      context(),
    );
    expect(error).toContain('too long');
    expect([store.text('requirepass'), store.number('timeout')]).toEqual(['old', 0]);
  });

  test('concurrent writers never expose a partial update', async () => {
    const memory = SettingsStore.create(new Map());
    const source = `
      const { parentPort, workerData } = require('node:worker_threads');
      Promise.all(workerData.modules.map((url) => import(url))).then(([{ SettingsStore }, { configSet }]) => {
        const store = new SettingsStore(workerData.memory);
        const context = { localClient: true, loading: false, directory: (b, p) => p, apply: () => null };
        for (let i = 0; i < 500; i++) {
          const word = String.fromCharCode(97 + (i % 26)).repeat(1 + ((i * 7 + workerData.thread) % 50));
          configSet(store, [['requirepass', word], ['tls-key-file-pass', word], ['tls-client-key-file-pass', word]], context);
        }
        parentPort.postMessage('done');
      });`;
    const workerData = {
      memory,
      modules: ['config/settings-store.ts', 'config/settings-config.ts', 'features/list.ts'].map(
        (path) => new URL(`../../../src/${path}`, import.meta.url).href,
      ),
    };
    let running = 2;
    const workers = [1, 2].map((thread) => {
      const worker = new Worker(source, { eval: true, workerData: { ...workerData, thread } });
      worker.on('message', () => running--);
      worker.on('error', (error) => {
        throw error;
      });
      return worker;
    });
    const store = new SettingsStore(memory);
    let seen = 0;
    while (running > 0) {
      for (let i = 0; i < 200; i++) {
        const all = store.all();
        expect(all['tls-key-file-pass']).toBe(all.requirepass);
        expect(all['tls-client-key-file-pass']).toBe(all.requirepass);
        const password = store.text('requirepass');
        expect(password).toBe((password[0] ?? '').repeat(password.length));
        seen++;
      }
      await new Promise((done) => setImmediate(done));
    }
    expect(store.epoch % 2).toBe(0);
    expect(seen).toBeGreaterThan(0);
    await Promise.all(workers.map((worker) => worker.terminate()));
  });
});

describe('CONFIG SET and GET', () => {
  test('SET changes no setting if one of its values is invalid', () => {
    const store = fresh();
    const { epoch } = store;
    const error = configSet(
      store,
      [
        ['timeout', '5'],
        ['hz', '20'],
        ['maxclients', '0'],
      ],
      context(),
    );
    expect(error).toBe(
      "ERR CONFIG SET failed (possibly related to argument 'maxclients') - argument must be between 1 and 4294967295 inclusive",
    );
    expect([get(store, 'timeout'), get(store, 'hz'), store.epoch]).toEqual(['0', '10', epoch]);
  });

  test('a change that cannot be applied is rolled back, and the error names the setting', () => {
    const store = fresh();
    const applied: string[] = [];
    const apply = (names: readonly string[]): string | null => {
      applied.push(`${names[0]}=${get(store, names[0])}`);
      return names[0] === 'port' && store.number('port') === 1 ? 'Unable to listen on this port.' : null;
    };
    const error = configSet(
      store,
      [
        ['timeout', '5'],
        ['hz', '10'],
        ['PORT', '1'],
      ],
      context({ apply }),
    );
    expect(error).toBe("ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port.");
    expect([get(store, 'timeout'), get(store, 'port')]).toEqual(['0', '6379']);
    // hz already had that value, so it is not applied.
    expect(applied).toEqual(['timeout=5', 'port=1', 'timeout=0', 'port=6379']);
  });

  test('a setting that changes data is applied only after the others have succeeded', () => {
    const store = fresh();
    const applied: string[] = [];
    const apply = ([name]: readonly string[]): string | null => {
      applied.push(name);
      return store.number('maxclients') === 1 && name === 'maxclients' ? 'too few' : null;
    };
    const rule = ['durability-rule', 'k* none'] as const;
    expect(configSet(store, [rule, ['maxclients', '1']], context({ apply }))).toMatch(/too few/);
    expect(configSet(store, [rule, ['port', '1']], context({ apply }))).toMatch(/separate CONFIG SET/);
    expect(configSet(store, [rule], context({ apply, loading: true }))).toMatch(/^LOADING/);
    expect([applied, get(store, 'durability-rule')]).toEqual([['maxclients', 'maxclients'], '']);
  });

  test('a change of data that cannot be rolled back stays visible, and is logged', () => {
    const store = fresh({ appendonly: 'yes' });
    const warnings: string[] = [];
    let calls = 0;
    const parts = {
      apply: () => (calls++ === 0 ? null : 'no space'),
      warn: (text: string) => void warnings.push(text),
    };
    const pairs = Object.entries({ 'durability-rule': 'k* none', appendonly: 'no' });
    expect(configSet(store, pairs, context(parts))).toMatch(/'appendonly'\) - no space/);
    expect([get(store, 'durability-rule'), get(store, 'appendonly')]).toEqual(['k* none', 'yes']);
    expect(warnings).toEqual([expect.stringContaining('durability-rule cannot be applied again: no space')]);
  });

  test('SET rejects immutable settings, protected ones unless they are enabled, and appendonly during a load', () => {
    const set = (allowed: string, localClient: boolean): string | null =>
      configSet(fresh({ 'enable-protected-configs': allowed }), [['dbfilename', 'x']], context({ localClient }));
    const refused = "ERR CONFIG SET failed (possibly related to argument 'dbfilename') - can't set protected config";
    expect([set('no', true), set('local', false), set('local', true), set('yes', false)]).toEqual([
      refused,
      refused,
      null,
      null,
    ]);
    expect(configSet(fresh(), [['appendonly', 'yes']], context({ loading: true }))).toBe(
      'LOADING Redis is loading the dataset in memory',
    );
    expect(configSet(fresh(), [['Shards', '2']], context())).toBe(
      "ERR CONFIG SET failed (possibly related to argument 'Shards') - can't set immutable config",
    );
  });

  test('SET validates and normalizes shard-appendfsync, and accepts cross-shard in any letter case', () => {
    const store = fresh();
    const set = (value: string): string | null => configSet(store, [['shard-appendfsync', value]], context());
    expect(set('3 Always 0 no')).toBe(null);
    expect(get(store, 'shard-appendfsync')).toBe('0 no 3 always');
    expect(set('1 sometimes')).toContain('argument(s) must be one of the following: everysec, always, no');
    expect(set('x no')).toContain('shard numbers');
    expect(set('')).toBe(null);
    expect(get(store, 'shard-appendfsync')).toBe('');
    expect(configSet(store, [['cross-shard', 'RING']], context())).toBe(null);
    expect(store.text('cross-shard')).toBe('ring');
  });

  test('GET matches names, patterns and aliases in any case, and hidden settings only by their exact name', () => {
    const names = (...patterns: string[]): string[] => configGet(fresh(), patterns, globMatch).map(([name]) => name);
    expect(names('PORT', 'port', 'nonsense')).toEqual(['PORT']);
    expect(names('*lua-TIME*', 'busy-reply-threshold')).toEqual(['lua-time-limit', 'busy-reply-threshold']);
    expect(names('key-load*')).toEqual([]);
    expect(names('key-load-delay')).toEqual(['key-load-delay']);
    expect(names('*').length).toBeGreaterThan(150);
  });
});
