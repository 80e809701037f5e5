/**
 * Changes a key only if it is as expected. HTTP requests share no session, so WATCH cannot do that, and a script does.
 */
import type { Bytes } from '../byte-string.ts';
import type { Command, ServerApi } from '../server-api.ts';

/**
 * ARGV has the expected reply, then each command behind the number of its words. Rights are checked first, because
 * nothing is undone.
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
  if i == 1 and (not reply or tostring(reply) ~= ARGV[1]) then return 0 end
end
return 1`;

export interface CheckedWrite {
  /** The only key of all commands. */
  readonly name: Bytes;
  /** A command that replies with a string or a number. */
  readonly read: Command;
  readonly expected: Bytes;
  /** Only the first of them may be one that can fail. */
  readonly writes: readonly Command[];
}

/**
 * Runs the read and the writes atomically. Returns false, and writes nothing, if the read has another reply. Throws
 * CommandError.
 */
export async function writeIf(
  api: ServerApi,
  db: number,
  { name, read, expected, writes }: CheckedWrite,
): Promise<boolean> {
  const words = [read, ...writes].flatMap((command) => [command.length, ...command]);
  return (await api.run(['EVAL', SCRIPT, 1, name, expected, ...words], db)) === 1;
}
