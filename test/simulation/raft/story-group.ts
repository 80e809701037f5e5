/** The group of a driver scenario, with the requests and steps that the scenarios share. */
import assert from 'node:assert/strict';
import type { NodeId } from '../../../src/features/raft/core/raft-types.ts';
import type { Region } from '../../../src/features/raft/region.ts';
import type { Done } from '../../../src/features/raft/region-ports.ts';
import { SimulatedGroup } from './simulated-group.ts';
import { type ReadMode, type Reply, type Request, TIMING } from './simulation-parts.ts';

type Outcome = number | 'refused' | 'unknown';

const outcomeOf = (reply: Reply): Outcome => (typeof reply === 'object' ? reply.value : reply);
export const set = (key: number, value: number): Request => ({ kind: 'set', key, value });
export const get = (key: number, mode: ReadMode = 'index'): Request => ({ kind: 'get', key, mode });
export const incr = (sequence: number): Request => ({ kind: 'incr', key: 0, session: 1, sequence });

export class StoryGroup extends SimulatedGroup {
  region(id: NodeId, number = 0): Region {
    return this.node(id).regions.get(number)!;
  }

  /** Starts an action on a node. The returned function waits for its result. */
  begin<T>(id: NodeId, action: (done: (result: T) => void) => void): () => T {
    const results: T[] = [];
    this.node(id).run(() => action((result) => results.push(result)));
    return () => {
      this.until(`an answer of node ${id}`, () => results.length > 0);
      return results[0];
    };
  }

  send(id: NodeId, request: Request): () => Outcome {
    return this.begin(id, (done) => this.node(id).database.execute(request, (reply) => done(outcomeOf(reply))));
  }

  ask(id: NodeId, request: Request): Outcome {
    return this.send(id, request)();
  }

  /** Runs an administrative action on region 0 of a node and waits for it. Returns the error message, or 'ok'. */
  order(id: NodeId, action: (region: Region, done: Done) => void): string {
    return this.begin<Error | null>(id, (done) => action(this.region(id), done))()?.message ?? 'ok';
  }

  takeOver(id: NodeId): void {
    assert.equal(
      this.order(id, (region, done) => region.takeOver(done)),
      'ok',
    );
  }

  saveSnapshot(id: NodeId): void {
    assert.equal(
      this.order(id, (region, done) => region.saveSnapshot(done)),
      'ok',
    );
  }

  /** Sets the election timeouts of nodes 1, 2, …, and waits long enough for the leader to receive the new values. */
  setTimeouts(...timeouts: number[]): void {
    for (const [i, ms] of timeouts.entries()) this.timeouts.set(i + 1, ms);
    this.time.pass(2 * TIMING.electionMs);
  }

  /**
   * Checks that the isolated node 1 rejects a lease read after its successor has committed a write, and then heals the
   * network.
   */
  checkLeaseEnds(): void {
    this.ask(this.successor(), set(0, 2));
    assert.equal(this.ask(1, get(0, 'lease')), 'refused', 'a stale read');
    this.network.heal();
  }

  /** Node 1 writes `value` to key 0, in a log entry that no node can apply. */
  writeBadEntry(value: number): void {
    const index = this.region(1).core.log.lastIndex + 1;
    this.isBadEntry = (entry) => entry.index === index;
    assert.equal(this.ask(1, set(0, value)), value);
  }

  untilDiscarded(...ids: NodeId[]): void {
    this.until(`nodes ${ids} to discard their data`, () => ids.every((id) => this.region(id).status.failure !== null));
  }

  /** Blocks all snapshot transfers from node 1 until the returned function is called. */
  holdSnapshots(): () => void {
    const { peers } = this.region(1);
    const { sendSnapshot } = peers;
    peers.sendSnapshot = (_offer, _path, done) => done(new Error('held'));
    return () => {
      peers.sendSnapshot = sendSnapshot;
    };
  }

  successor(region = 0): NodeId {
    this.until('another leader than node 1', () => (this.leader(region)?.id ?? 1) !== 1);
    return this.leader(region)!.id;
  }

  /** Sends node 1 one write per millisecond, `count` times. */
  keepWriting(count: number): Outcome[] {
    const outcomes: Outcome[] = [];
    const node = this.node(1);
    for (let i = 0; i < count; i++)
      node.after(i, () => node.database.execute(set(i, i), (reply) => outcomes.push(outcomeOf(reply))));
    return outcomes;
  }

  assertNoneInDoubt(outcomes: Outcome[], count: number): void {
    this.until('all answers', () => outcomes.length === count);
    assert.ok(outcomes.includes(0) && outcomes.includes('refused'), 'the writes have missed the change');
    assert.ok(!outcomes.includes('unknown'), 'a write is in doubt');
    assert.equal(this.countNotes('loaded again'), 0);
  }
}
