/** Resolves the command and category names used in ACL rules. */

/** The properties of a command that ACL rules use. */
export interface NamedCommand {
  readonly id: number;
  /** 'get', or 'client|list' for a subcommand. */
  readonly fullName: string;
  /** One bit for each category. */
  readonly categoryBits: number;
  readonly parent: NamedCommand | null;
}

/** Finds commands by full name or by category, for the rules of ACL SETUSER. */
export class CommandCatalog {
  readonly commands: readonly NamedCommand[];
  /** The upper bound of the command ids: the highest id plus one. */
  readonly ids: number;
  private readonly categories: readonly string[];
  private readonly byName: ReadonlyMap<string, NamedCommand>;
  private readonly containers: ReadonlySet<NamedCommand>;

  /** `categories[i]` is the name, without '@', of the category that bit i of `categoryBits` represents. */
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

  /** Returns the commands of a category, or null if there is no such category. */
  inCategory(name: string): NamedCommand[] | null {
    const bit = this.categories.indexOf(name);
    if (bit < 0) return null;
    return this.commands.filter((command) => (command.categoryBits & (1 << bit)) !== 0);
  }
}
