/**
 * The source node's connection to the target node. It sends the steps of CLUSTER IMPORTSLOTS, and reports every failure
 * as a MigrationError.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { type CommandArguments, RespLink, RespLinkError } from '../../../server/net/outgoing/resp-link.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { NodeRecord } from '../bus/bus-types.ts';
import { MigrationError } from './migration-job.ts';
import type { MigrationPlan } from './migration-messages.ts';

const DATA_AT_ONCE = 3;
export const WINDOW_BYTES = DATA_AT_ONCE * FEATURE_THRESHOLDS.slotDataBytes;
/** While commands are held, the target must reply within the node timeout or within this time, whichever is longer. */
const MIN_TIMEOUT_MS = 5000;

/** Runs on the acceptor. Authenticates with masteruser and masterauth. The initial timeout is repl-timeout. */
export class ImportLink {
  private readonly acceptor: Acceptor;
  private readonly link: RespLink;
  private readonly plan: MigrationPlan;
  /** The AUTH command, or null if there is no password or it has been sent. */
  private login: CommandArguments | null = null;

  constructor(acceptor: Acceptor, plan: MigrationPlan, target: NodeRecord) {
    const { settings } = (this.acceptor = acceptor);
    const port = settings.flag('tls-cluster') ? target.tlsPort : target.port;
    this.link = new RespLink(acceptor, target.ip, port, settings.number('repl-timeout') * 1000);
    this.plan = plan;
    const [user, password] = [settings.text('masteruser'), settings.text('masterauth')];
    if (password !== '') this.login = user === '' ? ['AUTH', password] : ['AUTH', user, password];
  }

  /** Shortens the timeout for the ownership switch, during which clients wait for every step. */
  limitWaiting(): void {
    const timeoutMs = Math.max(this.acceptor.settings.number('cluster-node-timeout'), MIN_TIMEOUT_MS);
    this.link.timeoutMs = Math.min(this.link.timeoutMs, timeoutMs);
  }

  /** Sends BEGIN or OUTCOME, the two steps whose arguments contain the whole migration plan. Returns the reply. */
  describe(step: 'BEGIN' | 'OUTCOME'): Promise<string> {
    const { source, target, slots } = this.plan;
    return this.step(step, [source, target, ...slots.flat()]);
  }

  async step(step: string, words: CommandArguments = []): Promise<string> {
    return (await this.steps(step, [words]))[0];
  }

  /** Sends the bytes as DATA steps. Resolves when the target has applied all whole records in them. */
  async send(bytes: Buffer): Promise<void> {
    const pieces: CommandArguments[] = [];
    for (let at = 0; at < bytes.length; at += FEATURE_THRESHOLDS.slotDataBytes)
      pieces.push([bytes.subarray(at, at + FEATURE_THRESHOLDS.slotDataBytes)]);
    while (pieces.length > 0) await this.steps('DATA', pieces.splice(0, DATA_AT_ONCE));
  }

  private async steps(step: string, list: readonly CommandArguments[]): Promise<string[]> {
    if (this.login !== null) {
      const [reply] = await this.call([this.login]);
      if (reply.startsWith('-')) throw new MigrationError(`Failed to AUTH to target node: ${reply.slice(1)}`);
      this.login = null;
    }
    const replies = await this.call(list.map((words) => ['CLUSTER', 'IMPORTSLOTS', step, this.plan.name, ...words]));
    const error = replies.find((reply) => reply.startsWith('-'));
    if (error === undefined) return replies;
    if (/^-ERR unknown subcommand/i.test(error))
      throw new MigrationError('The target is not a Skein node. Use redis-cli --cluster reshard');
    throw new MigrationError(`The target replied with an error: ${error.replace(/^-(ERR )?/, '')}`);
  }

  private async call(commands: readonly CommandArguments[]): Promise<string[]> {
    try {
      return await this.link.pipeline(commands);
    } catch (error) {
      if (!(error instanceof RespLinkError)) throw error;
      const what = error.phase === 'connecting' ? 'Unable to connect to target node' : 'Connection lost to target';
      throw new MigrationError(`${what}: ${error.message}`);
    }
  }

  close(): void {
    this.link.close();
  }
}
