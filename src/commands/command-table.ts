/** The core's command table, assembled from the tables of the command families. */

import type { CommandSpec } from '../engine/api/command-spec.ts';
import { BITMAP_COMMANDS } from './bitmaps/bitmap-commands.ts';
import { BLOCKING_COMMANDS } from './blocking/blocking-commands.ts';
import { ACL_COMMANDS } from './connection/acl-commands.ts';
import { CONNECTION_COMMANDS } from './connection/connection-commands.ts';
import { TRANSACTION_COMMANDS } from './connection/transaction-commands.ts';
import { DUMP_COMMANDS } from './generic/dump-commands.ts';
import { EXPIRE_COMMANDS } from './generic/expire-commands.ts';
import { KEYS_COMMANDS } from './generic/keys-commands.ts';
import { SORT_COMMANDS } from './generic/sort-commands.ts';
import { GEO_COMMANDS } from './geo/geo-commands.ts';
import { HASH_COMMANDS } from './hashes/hash-commands.ts';
import { HYPER_LOG_LOG_COMMANDS } from './hyperloglogs/hyper-log-log-commands.ts';
import { LIST_COMMANDS } from './lists/list-commands.ts';
import { PUBSUB_COMMANDS } from './pubsub/pubsub-commands.ts';
import { SCRIPT_COMMANDS } from './scripting/script-commands.ts';
import { DEBUG_COMMANDS } from './server/debug-commands.ts';
import { LATENCY_COMMANDS } from './server/latency-commands.ts';
import { MODULE_COMMANDS } from './server/module-commands.ts';
import { SERVER_COMMANDS } from './server/server-commands.ts';
import { SET_COMMANDS } from './sets/set-commands.ts';
import { SORTED_SET_COMMANDS } from './sorted-sets/sorted-set-commands.ts';
import { STREAM_COMMANDS } from './streams/stream-commands.ts';
import { STRING_COMMANDS } from './strings/string-commands.ts';

/** The commands that every server supports. Optional features add their own. */
export const CORE_COMMANDS: readonly CommandSpec[] = [
  ...STRING_COMMANDS,
  ...BITMAP_COMMANDS,
  ...HASH_COMMANDS,
  ...SET_COMMANDS,
  ...SORTED_SET_COMMANDS,
  ...SORT_COMMANDS,
  ...GEO_COMMANDS,
  ...STREAM_COMMANDS,
  ...HYPER_LOG_LOG_COMMANDS,
  ...KEYS_COMMANDS,
  ...LIST_COMMANDS,
  ...BLOCKING_COMMANDS,
  ...DUMP_COMMANDS,
  ...EXPIRE_COMMANDS,
  ...CONNECTION_COMMANDS,
  ...SERVER_COMMANDS,
  ...LATENCY_COMMANDS,
  ...PUBSUB_COMMANDS,
  ...DEBUG_COMMANDS,
  ...TRANSACTION_COMMANDS,
  ...SCRIPT_COMMANDS,
  ...ACL_COMMANDS,
  ...MODULE_COMMANDS,
];
