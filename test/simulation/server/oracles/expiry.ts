/** Expired keys and fields disappear on every server without being read. No reply shows that they still use memory. */
import { RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import type { Run } from '../run.ts';
import { EPOCH_MS } from '../world/machine.ts';
import type { Value } from './values.ts';

const TYPES_WITH_EXPIRIES: readonly number[] = [RDB_TYPE.hashWithExpiries, RDB_TYPE.hashListpackWithExpiries];

/** Waits until no server has data that has expired by now, according to the slowest clock. */
export function untilExpiredDataIsGone(run: Run): Promise<void> {
  const { servers, probe, twin } = run;
  const nowMs = EPOCH_MS + run.scheduler.nowMs + Math.min(...servers.map(({ machine }) => machine.clockOffsetMs));
  const hasExpired = (value: Value): boolean =>
    value.expiresAt < nowMs ||
    (TYPES_WITH_EXPIRIES.includes(value.payload.charCodeAt(0)) &&
      twin.visibleAt(value, 0) !== twin.visibleAt(value, nowMs - 1));
  const findExpired = (): string | null => {
    for (const { name, life, isServing } of servers) {
      const id = isServing ? [...probe.readAll(life)].find(([, value]) => hasExpired(value))?.[0] : undefined;
      if (id === undefined) continue;
      run.suspectedKeys = [id];
      return `${name} keeps it in ${id}`;
    }
    return null;
  };
  return run.until('the deletion of expired data', findExpired, 'expiry');
}
