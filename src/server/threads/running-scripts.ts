/** The acceptor's view of scripts and function libraries. */
import { ScriptStore, type ScriptStoreMemory } from '../../engine/scripting/script-store.ts';

export class RunningScripts {
  private readonly store: ScriptStore;

  constructor(memory: ScriptStoreMemory) {
    this.store = new ScriptStore(memory);
  }

  /** Code of all function libraries (latin1). Call under all latches. */
  libraryCodes(): string[] {
    return this.store.libraryPayloads().map((code) => code.toString('latin1'));
  }

  /** Shared memory that scripts and libraries use. */
  get storedBytes(): number {
    return this.store.storedBytes;
  }

  /** Has a script run for longer than `afterMs`? 0: never. */
  isBusy(afterMs: number, uptimeMs: number): boolean {
    return afterMs > 0 && this.store.slowThread(afterMs, uptimeMs) !== 0;
  }
}
