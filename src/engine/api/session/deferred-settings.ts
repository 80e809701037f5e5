/**
 * Settings that change inside EXEC. Their values are stored at once, but they are applied after EXEC has released its
 * latches, because that may need all latches or the acceptor. EXEC replies only when the outcome is known.
 */
import { type AcceptorStep, configSetError } from '../../../config/settings-config.ts';
import type { AcceptorRequest } from './acceptor-requests.ts';

/** The methods of ServerControl that apply settings. */
interface SettingsControl {
  settingsChanged(names: readonly string[]): string | null;
  askAfterExec(sessionId: number, request: AcceptorRequest, onReply: (reply: string) => void): void;
  logAt(level: 'warning', text: string): void;
}

/** What one command has changed. The command has replied OK, which EXEC replaces if the change fails. */
export interface SettingsChange {
  /** All settings that the command names, also those that had the value already. */
  readonly names: readonly string[];
  /** The settings to apply, in order. Each `undo` restores all old values of the command. */
  readonly steps: readonly { readonly name: string; readonly undo: () => void }[];
  /** What the acceptor must do after the steps, if anything. */
  readonly lastStep?: AcceptorStep;
}

/** A change and its outcome. */
export interface DeferredChange extends SettingsChange {
  /** Where the command's OK begins in the reply of EXEC, or -1 if a script has made the change. */
  position: number;
  /** The RESP error that replaces the OK, or null. */
  error: string | null;
}

/** The changes of one EXEC or script, in the order of their commands. */
export class DeferredSettings {
  readonly changes: DeferredChange[] = [];
  private readonly control: SettingsControl;

  constructor(control: SettingsControl) {
    this.control = control;
  }

  add(change: SettingsChange): void {
    this.changes.push({ ...change, position: -1, error: null });
  }

  has(name: string): boolean {
    return this.changes.some(({ steps }) => steps.some((step) => step.name === name));
  }

  /**
   * Applies the changes, and undoes those that fail. The caller must hold no latch. Returns true if the acceptor has
   * been asked, in which case the errors are final only when `onAnswer` is called.
   */
  apply(sessionId: number, onAnswer: () => void): boolean {
    for (const change of this.changes) {
      for (const { name, undo } of change.steps) {
        const reason = change.error === null ? this.control.settingsChanged([name]) : null;
        if (reason !== null) this.fail(change, `-${configSetError(name, reason)}\r\n`, undo);
      }
    }
    return this.askAcceptor(sessionId, [['listen', 'resize'], ['files']], onAnswer);
  }

  /**
   * Sends one request for each group of kinds that the changes need, each after the previous one is answered. Returns
   * false if it has sent none.
   */
  private askAcceptor(sessionId: number, groups: readonly (readonly string[])[], onAnswer: () => void): boolean {
    if (groups.length === 0) return false;
    const askNext = (): boolean => this.askAcceptor(sessionId, groups.slice(1), onAnswer);
    const asking = this.changes.filter(
      ({ lastStep, error }) => lastStep !== undefined && error === null && groups[0].includes(lastStep.request.kind),
    );
    if (asking.length === 0) return askNext();
    const requests = asking.map(({ lastStep }) => lastStep!.request);
    for (const { lastStep } of asking) lastStep!.handOver();
    // `resize` includes `listen`, and only the last value of a setting takes effect.
    const request = requests.find(({ kind }) => kind === 'resize') ?? Object.assign({}, ...requests);
    this.control.askAfterExec(sessionId, request, (reply) => {
      for (const change of reply.startsWith('-') ? asking : [])
        if (change.error === null) this.fail(change, reply, change.lastStep!.undo);
      if (!askNext()) onAnswer();
    });
    return true;
  }

  /**
   * Undoes a change. Later changes of the same settings fail with it and are undone first, because only the last value
   * of a setting is applied.
   */
  private fail(change: DeferredChange, error: string, undo: (() => void) | undefined): void {
    change.error = error;
    for (const later of this.changes.slice(this.changes.indexOf(change) + 1).reverse())
      if (later.error === null && later.names.some((name) => change.names.includes(name)))
        this.fail(later, error, later.steps[0]?.undo ?? later.lastStep?.undo);
    undo?.();
    if (change.position < 0)
      this.control.logAt('warning', `A setting that a script has changed cannot be applied: ${error.trim()}`);
  }
}
