/**
 * Compare-and-set for a key, implemented as a Lua script. WATCH cannot be used, because HTTP requests do not share a
 * session.
 */
import type { Bytes } from '../byte-string.ts';
import type { PermittedApi } from '../permitted-api.ts';
import type { Command } from '../server-api.ts';

/**
 * ARGV contains the expected reply of the read (`=` and its text, or '' for nil), then each command preceded by its
 * argument count. The script checks all ACL permissions first, because it cannot roll back a write.
 */
const SCRIPT = `local commands, at = {}, 2
while at <= #ARGV do
  local last = at + ARGV[at]
  local words = {unpack(ARGV, at + 1, last)}
  if not redis.acl_check_cmd(unpack(words)) then
    return redis.error_reply('NOPERM This user has no permissions to run ' .. words[1] .. ' on this key')
  end
  commands[#commands + 1], at = words, last + 1
end
for i, words in ipairs(commands) do
  local reply = redis.pcall(unpack(words))
  if type(reply) == 'table' and reply.err then return reply end
  if i == 1 and (reply and '=' .. reply or '') ~= ARGV[1] then return 0 end
end
return 1`;

export interface CheckedWrite {
  /** The key that all the commands access. They must access no other key. */
  readonly name: Bytes;
  /** A command that replies with a string, a number or nil. */
  readonly read: Command;
  readonly expected: Bytes | null;
  /** The write commands. There is no rollback, so only the first may be a command that can fail. */
  readonly writes: readonly Command[];
}

/** Returns the commands for which `writeIf` needs permission. */
export function commandsOfWriteIf(name: Bytes, read: Command, write: Command): Command[] {
  return [['EVAL', '', 1, name], read, write];
}

/**
 * Runs the read and the writes atomically. Returns false and writes nothing if the reply to `read` differs from
 * `expected`. Throws CommandError.
 */
export async function writeIf(
  api: PermittedApi,
  db: number,
  { name, read, expected, writes }: CheckedWrite,
): Promise<boolean> {
  const words = [read, ...writes].flatMap((command) => [command.length, ...command]);
  return (await api.run(['EVAL', SCRIPT, 1, name, expected === null ? '' : `=${expected}`, ...words], db)) === 1;
}
