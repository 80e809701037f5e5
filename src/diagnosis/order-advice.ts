/** Explains each reason for which pipeline batches keep program order. docs/guide/sizing.md lists the same reasons. */

const ONE_TAG = 'Give the keys of each pipeline the same hash tag, so that its batches lock only one shard.';

/** The keys are the reasons in INFO's `batches_in_order_<reason>`. `cause` continues a sentence after "because". */
export const ORDER_ADVICE = {
  consensus: {
    cause: 'the consensus log needs one order of all writes',
    nextStep: `${ONE_TAG} Or divide the data among several groups of servers.`,
  },
  replication: {
    cause: 'the writes are streamed in one order, to other servers or to the change feed',
    nextStep: `${ONE_TAG} Or divide the data among several masters, each with its own stream.`,
  },
  events: {
    cause: 'keyspace events are enabled',
    nextStep: `Set notify-keyspace-events to "" if no client needs the events. ${ONE_TAG}`,
  },
  tracking: {
    cause: 'clients use CLIENT TRACKING',
    nextStep: `Turn client-side caching off, or move the cached keys to another server. ${ONE_TAG}`,
  },
  blocked_clients: {
    cause: 'clients are blocked on keys of their shards',
    nextStep:
      'Give the keys on which clients block one hash tag, so that the other shards have no blocked clients. If they already have one, move them to another server.',
  },
  cross_shard: {
    cause: 'they contain transactions, or commands with keys in several shards',
    nextStep:
      'Give the keys of each multi-key command or transaction the same hash tag, or pipeline single-key commands instead.',
  },
  long_commands: {
    cause: 'they contain slow commands or have long replies',
    nextStep: 'Send slow commands and reads of large values on connections of their own, or split their work.',
  },
} as const;

export type OrderReason = keyof typeof ORDER_ADVICE;
export const ORDER_REASONS = Object.keys(ORDER_ADVICE) as OrderReason[];
