/** Explains each reason for which pipeline batches keep program order. docs/guide/sizing.md lists the same reasons. */

const ONE_TAG = 'Give the keys of each pipeline the same hash tag, so that its batches latch only one shard.';

/** The keys are the reasons in INFO's `batches_in_order_<reason>`. `cause` continues a sentence after "because". */
export const ORDER_ADVICE = {
  consensus: {
    cause: 'the consensus log needs one order of all writes',
    nextStep: `${ONE_TAG} Or divide the data among several groups of servers.`,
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
