/** Makes first attempts to acquire a latch fail, as if another thread held it for longer than a spin. */
import { CommandLatches } from '../../../src/engine/dispatch/acquire/command-latches.ts';
import { LatchSet } from '../../../src/storage/shard/latch-set.ts';

let losesLatch = (): boolean => false;

/** `decide` is called once for each latch of each such attempt, until it is replaced. */
export function loseLatchesIf(decide: () => boolean): void {
  losesLatch = decide;
}

const { tryAcquire } = LatchSet.prototype;
LatchSet.prototype.tryAcquire = function (this: LatchSet, shard, spins) {
  return !(spins && losesLatch()) && tryAcquire.call(this, shard, spins);
};

const { acquireSpinning } = CommandLatches.prototype;
CommandLatches.prototype.acquireSpinning = function (this: CommandLatches, wanted, shares, hasWaited) {
  if (!hasWaited) for (let i = 0; i < wanted.count; i++) if (losesLatch()) return this['giveUp']();
  return acquireSpinning.call(this, wanted, shares, hasWaited);
};
