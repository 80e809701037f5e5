/** Compares rules with a plain model that never forgets a sample: with retention, deletions and imported values. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AGGREGATORS } from '../../../../src/features/time-series/aggregate.ts';
import { type Point, resultOf, SampleModel } from './sample-model.ts';
import { SeriesServer } from './series-server.ts';

const IMPORTED = -12345;

class Model extends SampleModel {
  /** The buckets that have had a sample while a later bucket had one, and have not been empty since. */
  readonly closed = new Set<number>();
  readonly duration: number;

  constructor(duration: number, retention: number) {
    super(retention);
    this.duration = duration;
  }

  startOf(timestamp: number): number {
    return timestamp - (timestamp % this.duration);
  }

  override delete(from: number, to: number): number {
    const count = super.delete(from, to);
    const left = new Set([...this.samples.keys()].map((at) => this.startOf(at)));
    for (const start of this.closed) if (!left.has(start)) this.closed.delete(start);
    return count;
  }

  override add(timestamp: number, value: number, policy: string): boolean {
    if (!super.add(timestamp, value, policy)) return false;
    const open = this.startOf(this.last);
    for (const at of this.samples.keys()) if (at < open) this.closed.add(this.startOf(at));
    return true;
  }
}

const change = fc.tuple(
  fc.nat(30),
  fc.nat(9),
  fc.array(fc.tuple(fc.integer({ min: -25, max: 12 }), fc.constantFrom(1, 2.5, -7, 40, 0.1, Number.NaN)), {
    minLength: 1,
    maxLength: 8,
  }),
);
const scenario = fc.record({
  duration: fc.constantFrom(5, 20, 100),
  retention: fc.constantFrom(0, 15, 40),
  policy: fc.constantFrom('block', 'last', 'first', 'min', 'max', 'sum'),
  changes: fc.array(change, { maxLength: 80, size: 'max' }),
});

test('each bucket has the result of all its samples, imported values stay, and a replay gives the same series', async () => {
  let [compared, refused] = [0, 0];
  await fc.assert(
    fc.property(scenario, ({ duration, retention, policy, changes }) => {
      const [server, replayed] = [new SeriesServer(), new SeriesServer({ replays: true })];
      const model = new Model(duration, retention);
      // Values are imported for each third bucket, and between the buckets.
      const imported = Array.from({ length: 40 }, (_, i) => 3 * i * duration + Number(i % 4 === 3));
      server.must(`TS.CREATE raw RETENTION ${retention} DUPLICATE_POLICY ${policy} CHUNK_SIZE 48`);
      for (const name of AGGREGATORS) {
        server.must(`TS.CREATE ${name}`, `TS.MADD ${imported.map((at) => `${name} ${at} ${IMPORTED}`).join(' ')}`);
        server.must(`TS.CREATERULE raw ${name} AGGREGATION ${name} ${duration}`);
      }
      const everClosed = new Set<number>();
      for (const [kind, step, samples] of changes) {
        const { last, oldest } = model;
        const timed = samples.map(([offset, value]): Point => [Math.max(last + offset, 0), value]);
        if (kind < 3) {
          // With retention, deleting the newest sample would bring freed samples back into the model's period.
          const from = Math.max(timed[0][0], oldest);
          const to = Math.min(from + 3 * step, retention === 0 ? Number.POSITIVE_INFINITY : last - 1);
          if (to >= from) expect(server.must(`TS.DEL raw ${from} ${to}`)).toBe(model.delete(from, to));
        } else if (kind < 5) expect(server.call('RESTORE raw 0', server.dump('raw'), 'REPLACE')).toBe('OK');
        else if (kind < 10 && last >= 0 && !Number.isNaN(model.samples.get(last))) {
          server.must(`TS.INCRBY raw ${step} TIMESTAMP ${last}`);
          model.add(last, model.samples.get(last)! + step, 'last');
        } else {
          const added = kind < 20 ? timed.slice(0, 1) : timed;
          const line = `${kind < 20 ? 'TS.ADD' : 'TS.MADD'} ${added.map((sample) => `raw ${sample.join(' ')}`).join(' ')}`;
          const accepted = [server.call(line)].flat().map((reply) => typeof reply === 'number');
          expect(accepted, line).toEqual(added.map(([at, value]) => model.add(at, value, policy)));
          refused += accepted.filter((one) => !one).length;
        }
        for (const start of model.closed) everClosed.add(start);
      }
      const all = [...model.samples].sort(([a], [b]) => a - b);
      expect(server.samples('raw')).toEqual(all.filter(([at]) => at >= model.oldest));
      for (const name of AGGREGATORS) {
        const stored = new Map(server.samples(name) as Point[]);
        for (const at of new Set([...imported, ...everClosed, ...stored.keys()])) {
          const result = model.closed.has(at) ? resultOf(name, all, at, at + duration) : undefined;
          const title = `${name} at ${at}`;
          if (result !== undefined) expect(stored.get(at), title).toBeCloseTo(result, 6);
          else if (imported.includes(at) && !everClosed.has(at)) expect(stored.get(at), title).toBe(IMPORTED);
          else expect([undefined, IMPORTED], title).toContain(stored.get(at));
          compared += Number(result !== undefined);
        }
      }
      replayed.replay(server);
      for (const key of ['raw', ...AGGREGATORS]) expect(replayed.dump(key).equals(server.dump(key)), key).toBe(true);
    }),
    // Shrinking a run takes minutes.
    { numRuns: 40, endOnFailure: true },
  );
  expect(Math.min(compared, refused)).toBeGreaterThan(50);
});
