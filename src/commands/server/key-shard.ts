/** KEYSHARD. */
import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { POLICY, POLICY_NAMES } from '../../storage/journal/journal-memory.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';

/**
 * Runs KEYSHARD key. Replies with a map: `slot`, `shard`, `shard-fsync` (the shard's policy) and `fsync` (the key's
 * policy in the selected database, after durability rules). The command reads no data and is
 * never redirected, because each server has its own shards and policies.
 */
export function keyShard({ server, db }: Session, { buf, starts, ends }: Args, reply: ReplyWriter): void {
  const slot = slotOf(buf, starts[1], ends[1]);
  const shard = server.shardOfSlot[slot];
  const shardPolicy = server.journals[shard].policy;
  const rules = new DurabilityRules(server.durabilityRules());
  // Durability rules have no effect without a journal.
  const policy = shardPolicy === POLICY.none ? POLICY.none : rules.policyOf(db, buf, starts[1], ends[1], shardPolicy);
  reply.map(4);
  reply.bulkText('slot');
  reply.integer(slot);
  reply.bulkText('shard');
  reply.integer(shard);
  reply.bulkText('shard-fsync');
  reply.bulkText(POLICY_NAMES[shardPolicy]);
  reply.bulkText('fsync');
  reply.bulkText(POLICY_NAMES[policy]);
}
