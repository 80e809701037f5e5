/**
 * Lets EVALSHA survive a leader change. The script cache is not replicated, and a client cannot recover from NOSCRIPT
 * in the middle of a transaction. So a member caches the scripts that it forwards, and sends them on each new link.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { scriptSha, shaOfArgument } from '../../../engine/scripting/script-sha.ts';
import type { Args } from '../../../resp/args.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import { STEP } from './link-protocol.ts';
import type { MemberLink } from './member-link.ts';

/** The scripts that a link sends must not evict each other from the leader's cache of 500. */
const MAX_SCRIPTS = 256;
const MAX_SOURCE_BYTES = 1 << 20;

/** Caches the script in argument `i` as EVAL does. The leader's EVAL reports it if the script does not compile. */
export function cacheScript({ server: { scripting } }: Session, args: Args, i: number): void {
  if (args.length(i) > MAX_SOURCE_BYTES) return;
  const source = args.buf.subarray(args.starts[i], args.ends[i]);
  const sha = scriptSha(source);
  if (scripting.prepare(sha) === undefined)
    scripting.add(sha, source, { isLoaded: false, isAccepted: false, onEvicted() {} });
}

/** The scripts that one client has called by their SHA1. */
export class LinkScripts {
  private readonly used = new Set<string>();
  private unsent: string[] = [];

  /** Records a script command that is being forwarded. */
  record(session: Session, { fullName }: CommandInfo, args: Args): void {
    if (!fullName.startsWith('eval')) return;
    if (!fullName.startsWith('evalsha')) return cacheScript(session, args, 1);
    const sha = shaOfArgument(args, 1);
    if (this.used.has(sha)) return;
    if (this.used.size === MAX_SCRIPTS) this.used.delete(this.used.values().next().value!);
    this.used.add(sha);
    if (this.unsent.length < MAX_SCRIPTS) this.unsent.push(sha);
  }

  /** Sends the scripts that the link has not carried yet, as far as this node has them. */
  sendOn(link: MemberLink, { server }: Session): void {
    while (this.unsent.length > 0) {
      const source = server.scripting.sourceOf(this.unsent.pop()!);
      if (source !== undefined && source.length <= MAX_SOURCE_BYTES)
        link.send(frameOf([STEP, 'script', source.toString('latin1')]));
    }
  }

  markUnsent(): void {
    this.unsent = [...this.used];
  }
}
