/** Reports the sizes of a connection's requests and replies to COMMANDLOG and HOTKEYS. */
import type { Session } from '../../engine/api/session.ts';
import type { PipelineReader } from '../../engine/dispatch/pipeline-reader.ts';

/**
 * One of the commands that were read from `pos` on may be large enough for COMMANDLOG, or HOTKEYS wants to see all: notes the first, and
 * has the others read again.
 */
export function noteRequest(session: Session, pipeline: PipelineReader, pos: number): void {
  const { sizeLogs, hotKeys } = session.server;
  const bytes = pipeline.ends[0] - pos;
  pipeline.count = 1;
  sizeLogs.noteRequest(pipeline.commands[0], pipeline.args[0], bytes, session);
  if (hotKeys.isActive) hotKeys.begin(bytes);
}

/** Notes the reply to command `i`, if it is large enough for COMMANDLOG, and for HOTKEYS. */
export function noteReply(session: Session, pipeline: PipelineReader, i: number, bytes: number): void {
  const { sizeLogs, hotKeys } = session.server;
  const [command, args] = [pipeline.commands[i], pipeline.args[i]];
  sizeLogs.noteReply(command, args, bytes, session);
  if (hotKeys.isActive) hotKeys.end(command, args, bytes);
}
