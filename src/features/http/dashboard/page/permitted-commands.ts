/** The commands that the user may run, so that the page offers no view or button that would be refused. */
import { signal } from '@preact/signals';
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { ServerApi } from './server-api.ts';

const MAX_AGE_MS = 10_000;

/** Knows only the names of the commands. PermittedApi checks a command with its keys and its database. */
export class PermittedCommands {
  private readonly api: ServerApi;
  private readonly names = signal<ReadonlySet<string> | null>(null);
  private readMs = -Infinity;

  constructor(api: ServerApi) {
    this.api = api;
  }

  /**
   * Returns true if the user may run a command such as `client|list`, or if the server has not told yet. A component
   * that calls this renders again when the permissions change.
   */
  has(name: string): boolean {
    return this.names.value?.has(name) ?? true;
  }

  /** Asks the server, unless its last answer is recent. The request runs no command. Rejects like ServerApi. */
  async refresh(): Promise<void> {
    if (performance.now() - this.readMs < MAX_AGE_MS) return;
    const names = new Set((await this.api.data('commands')) as string[]);
    this.readMs = performance.now();
    if (this.names.value?.symmetricDifference(names).size !== 0) this.names.value = names;
  }
}

export const PermittedContext = /* @__PURE__ */ createContext<PermittedCommands | null>(null);

/** Returns the permissions of the session. Only components inside AppFrame may call it. */
export function usePermittedCommands(): PermittedCommands {
  return useContext(PermittedContext)!;
}
