/** The acceptor's view of scripts and function libraries. */
import { ScriptStore, type ScriptStoreMemory } from '../../engine/scripting/script-store.ts';

/** Reads the shared script store without a script engine. */
export class RunningScripts {
  private readonly store: ScriptStore;

  constructor(memory: ScriptStoreMemory) {
    this.store = new ScriptStore(memory);
  }

  /**
   * Returns the code of all function libraries and the other global definitions in the script store, as latin1 strings.
   * Call it under all latches.
   */
  libraryCodes(): string[] {
    return this.store.globalPayloads().map((code) => code.toString('latin1'));
  }

  /** The bytes of shared memory that scripts and libraries use. */
  get storedBytes(): number {
    return this.store.storedBytes;
  }

  /** Returns true if a script has run for longer than `afterMs`. Always false if `afterMs` is 0. */
  isBusy(afterMs: number, uptimeMs: number): boolean {
    return afterMs > 0 && this.store.slowThread(afterMs, uptimeMs) !== 0;
  }
}
