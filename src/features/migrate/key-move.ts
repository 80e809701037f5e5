/** MIGRATE, between its handler and src/features/migrate. */
import type { Command } from '../../engine/api/command.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';

export interface KeyMoveOrder {
  host: string;
  port: number;
  /** At the target. */
  db: number;
  timeoutMs: number;
  copies: boolean;
  replaces: boolean;
  /** The arguments of AUTH; empty: none is sent. */
  credentials: string[];
  /** They exist, differ, and are in held shards. */
  keys: Buffer[];
}

export interface KeyMover {
  /** Locks the keys and parks the client of `ctx`, which gets its reply later. False: there is no memory for the locks. */
  begin(ctx: CommandContext, command: Command, order: KeyMoveOrder): boolean;
}
