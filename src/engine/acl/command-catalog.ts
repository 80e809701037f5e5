/** The commands that rules name: by full name, or by category. */

/** What rules need to know of a command. */
export interface NamedCommand {
  readonly id: number;
  /** 'get', or 'client|list' for a subcommand. */
  readonly fullName: string;
  /** One bit for each category. */
  readonly categoryBits: number;
  readonly parent: NamedCommand | null;
}

export class CommandCatalog {
  readonly commands: readonly NamedCommand[];
  /** Number of ids: all are below it. */
  readonly ids: number;
  private readonly categories: readonly string[];
  private readonly byName: ReadonlyMap<string, NamedCommand>;
  private readonly containers: ReadonlySet<NamedCommand>;

  /** `categories`: names by bit, without '@'. */
  constructor(commands: readonly NamedCommand[], categories: readonly string[]) {
    this.commands = commands;
    this.categories = categories;
    this.ids = commands.reduce((max, { id }) => Math.max(max, id + 1), 0);
    this.byName = new Map(commands.map((command) => [command.fullName, command]));
    this.containers = new Set(commands.flatMap(({ parent }) => (parent === null ? [] : [parent])));
  }

  find(fullName: string): NamedCommand | null {
    return this.byName.get(fullName) ?? null;
  }

  hasSubcommands(command: NamedCommand): boolean {
    return this.containers.has(command);
  }

  /** Null: there is no such category. */
  inCategory(name: string): NamedCommand[] | null {
    const bit = this.categories.indexOf(name);
    if (bit < 0) return null;
    return this.commands.filter((command) => (command.categoryBits & (1 << bit)) !== 0);
  }
}
