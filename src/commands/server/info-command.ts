/** INFO. */

import type { Session } from '../../engine/api/session/session.ts';
import { infoCommands } from '../../engine/api/spec/info-commands.ts';
import { infoText } from '../../engine/stats/info.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/** An upper bound for the length of a section name. Longer arguments are truncated. */
const MAX_SECTION_BYTES = 64;

export function info(session: Session, args: Args, reply: ReplyWriter): void {
  const names: string[] = [];
  for (let i = 1; i < args.count; i++) names.push(args.textPrefix(i, MAX_SECTION_BYTES).toLowerCase());
  reply.verbatim(infoText(session.server, names, infoCommands(session.server.commands), session.share?.counts), 'txt');
}
