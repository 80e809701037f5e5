/** The server state in which an EXEC was admitted (rule "admitted as a whole"). */
import { FLAG } from '../../api/spec/spec.ts';
import type { GateFacts } from '../gate.ts';

/** The state against which the scripts of an EXEC are checked, instead of the current state. */
export interface ExecAdmission extends GateFacts {
  /** True if a memory rule was full. */
  readonly hasFullRule: boolean;
}

/** Captures the state for an EXEC with the flags `flagBits`, which the gate has admitted in the state `bits`. */
export function captureAdmission(
  facts: GateFacts,
  bits: number,
  flagBits: number,
  hasFullRule: boolean,
): ExecAdmission {
  // Do not repeat a check that the gate has made, because the result may have changed since.
  const mayGrow = (flagBits & FLAG.denyoom) !== 0;
  const isOverMemory = !mayGrow && facts.overMemory();
  const growthRefusal = mayGrow ? null : facts.refuseGrowth();
  const stopsWrites = facts.stopsWritesAfterFailedSave();
  return {
    hasFullRule,
    stateBits: () => bits,
    overMemory: () => isOverMemory,
    refuseGrowth: () => growthRefusal,
    stopsWritesAfterFailedSave: () => stopsWrites,
    diskErrorText: () => facts.diskErrorText(),
  };
}
