import type { CommandSpec } from '../../engine/api/command-spec.ts';
import { replyHelp } from '../../engine/api/help-reply.ts';
import type { CommandGroup } from '../../engine/api/spec/spec.ts';

/** Describes the HELP subcommand of `container`. `lines` are passed to replyHelp. */
export function helpCommand(
  container: string,
  since: string,
  group: CommandGroup,
  acl: string[],
  lines: readonly string[],
): CommandSpec {
  return {
    name: 'help',
    arity: 2,
    flags: ['loading', 'stale'],
    keys: [],
    acl,
    since,
    group,
    summary: 'Lists the subcommands.',
    complexity: 'O(1)',
    session: (_session, _args, reply) => replyHelp(reply, container, lines),
  };
}
