/**
 * The server as far as the user's ACL permissions reach. The page's own commands go through this module, so that the
 * page adds nothing to ACL LOG, and receives no name of a key that the user may not read.
 */
import { useMemo } from 'preact/hooks';
import { type Answer, type Command, CommandError, type Reply, type ServerApi } from './server-api.ts';

/** Asks for the permissions anew with each call, so a change of the user applies at once. Rejects like ServerApi. */
export class PermittedApi {
  readonly server: ServerApi;

  constructor(server: ServerApi) {
    this.server = server;
  }

  /** Like `ServerApi.runAll`, but a denied command gets its NOPERM error without being sent. */
  async runAll(commands: readonly Command[], db = 0): Promise<Answer[]> {
    const denials = await this.denials(commands, db);
    const permitted = commands.filter((_, i) => denials[i] === null);
    const answers = await this.server.runAll(permitted, db);
    let next = 0;
    return denials.map((denial) => (denial === null ? answers[next++] : new CommandError(denial)));
  }

  /** Runs one command and returns its reply. Throws the CommandError if there is one. */
  async run(command: Command, db = 0): Promise<Reply> {
    const [answer] = await this.runAll([command], db);
    if (answer instanceof CommandError) throw answer;
    return answer;
  }

  /** Runs SCAN, HOTKEYS GET or SLOWLOG GET. The server removes unreadable key names from the reply. */
  async runRedacted(command: Command, db = 0): Promise<Reply> {
    return (await this.server.data('redacted', { db, commands: [command.map(String)] })) as Reply;
  }

  /** Returns for each action whether the user may run all of its commands. An action without commands gives false. */
  async mayRun(actions: readonly (readonly Command[])[], db = 0): Promise<boolean[]> {
    const denials = await this.denials(actions.flat(), db);
    return actions.map(({ length }) => length > 0 && denials.splice(0, length).every((denial) => denial === null));
  }

  /** Returns the lower-case names of the commands that the user may run on some writable key of `db`. */
  async writers(db: number): Promise<ReadonlySet<string>> {
    return new Set((await this.server.data('writers', { db })) as string[]);
  }

  /** Returns the databases to scan (../user-rights.ts), each with its number of keys if the user may know it. */
  async databases(): Promise<ReadonlyMap<number, number | null>> {
    return new Map((await this.server.data('databases', {})) as [number, number | null][]);
  }

  private async denials(commands: readonly Command[], db: number): Promise<(string | null)[]> {
    if (commands.length === 0) return [];
    const question = { db, commands: commands.map((words) => words.map(String)) };
    return (await this.server.data('denials', question)) as (string | null)[];
  }
}

/** Returns the same PermittedApi for as long as `server` is the same. */
export function usePermittedApi(server: ServerApi): PermittedApi {
  return useMemo(() => new PermittedApi(server), [server]);
}
