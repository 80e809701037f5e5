/** The reply of the HELP subcommands: a list of status lines. */
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/**
 * Lines that a feature adds to the reply of `container` HELP. They are inserted before the lines of the subcommand
 * named `before`.
 */
export interface AddedHelp {
  readonly container: string;
  readonly before: string;
  readonly lines: readonly string[];
}

const added: AddedHelp[] = [];

/** Registers further lines for a HELP reply, for this thread. */
export function addHelp(help: AddedHelp): void {
  added.push(help);
}

/**
 * Writes the reply of `container` HELP. `lines` contains syntax lines, each followed by explanation lines that are
 * indented by four spaces.
 */
export function replyHelp(reply: ReplyWriter, container: string, lines: readonly string[]): void {
  const inserted = added.filter((help) => help.container === container);
  const all = lines.flatMap((line) => [
    ...inserted.flatMap((help) => (line.split(' ')[0] === help.before ? help.lines : [])),
    line,
  ]);
  reply.array(all.length + 3);
  reply.simple(`${container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`);
  for (const line of all) reply.simple(line);
  reply.simple('HELP');
  reply.simple('    Print this help.');
}
