/** Reports the sizes of a connection's requests and replies to COMMANDLOG and HOTKEYS. */
import type { Session } from '../../engine/api/session/session.ts';
import type { PipelineReader } from '../../engine/dispatch/pipeline-reader.ts';

/**
 * Notes the size of the first command that was read from `pos` on, and cuts the pipeline so that the others are read
 * again. Called if one of the commands may be large enough for COMMANDLOG, or if HOTKEYS wants to see them all.
 */
export function recordRequest(session: Session, pipeline: PipelineReader, pos: number): void {
  const { sizeLogs, hotKeys } = session.server;
  const bytes = pipeline.ends[0] - pos;
  pipeline.count = 1;
  sizeLogs.recordRequest(pipeline.commands[0], pipeline.args[0], bytes, session);
  if (hotKeys.isActive) hotKeys.begin(bytes);
}

/** Notes the reply to command `i`, if it is large enough for COMMANDLOG, and for HOTKEYS. */
export function recordReply(session: Session, pipeline: PipelineReader, i: number, bytes: number): void {
  const { sizeLogs, hotKeys } = session.server;
  const [command, args] = [pipeline.commands[i], pipeline.args[i]];
  sizeLogs.recordReply(command, args, bytes, session);
  if (hotKeys.isActive) hotKeys.end(command, args, bytes);
}
