/** An ACL user: an enabled flag, passwords, and one or more selectors. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { CommandCatalog } from './command-catalog.ts';
import { DerivedKeys } from './derived-keys.ts';
import { AclRuleError } from './rule-error.ts';
import { KEY_USE, Selector } from './selector.ts';

const BAD_HASH = 'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';
const NO_SUCH_PASSWORD = 'The password you are trying to remove from the user does not exist';
const EARLY_PARENTHESIS = "A rule inside a selector cannot end with ')'. In a pattern, write '[)]'";
const HASH = /^[0-9a-f]{64}$/;
const HIDDEN = '(redacted)';

/** The reason why ACL rules cannot be applied, in Redis's wording. */
export interface RuleError {
  /**
   * The rule that failed, with any password redacted. Null if the error does not concern a single rule; `message` is
   * then the complete error.
   */
  readonly rule: string | null;
  readonly message: string;
}

/** An ACL user on the heap of one thread. Users (users.ts) keeps the copies of all threads in sync. */
export class User {
  readonly name: string;
  /**
   * The id of the user in shared memory. A user that is deleted and recreated under the same name gets a new number.
   */
  readonly number: number;
  isOn = false;
  /** True if any password is accepted. */
  hasNoPassword = false;
  /**
   * The sanitize-payload flag, which makes Redis fully validate this user's RESTORE payloads. Skein always validates
   * them.
   */
  sanitizesPayloads = true;
  /** The SHA-256 hashes of the passwords, in hexadecimal. */
  passwords: readonly string[] = [];
  /** The root selector, followed by any additional selectors. */
  selectors: readonly Selector[];
  /** True if every command, key, channel and database is allowed, so nothing needs to be checked. */
  isUnrestricted = false;
  /** The permission checker for derived keys, shared by all users of a thread. */
  readonly derivedKeys: DerivedKeys;
  private readonly catalog: CommandCatalog;
  private readonly databaseCount: number;

  /**
   * Creates a disabled user without permissions. `allChannels` is true if acl-pubsub-default is allchannels.
   * `databaseCount` is the number of databases of the server.
   */
  constructor(
    name: string,
    number: number,
    catalog: CommandCatalog,
    allChannels: boolean,
    derivedKeys = new DerivedKeys(),
    databaseCount = Number.POSITIVE_INFINITY,
  ) {
    this.databaseCount = databaseCount;
    this.derivedKeys = derivedKeys;
    this.name = name;
    this.number = number;
    this.catalog = catalog;
    this.selectors = [this.newSelector(allChannels)];
  }

  /**
   * Applies the rules of ACL SETUSER in order. Returns null, or the first error. After an error the user is partially
   * modified, so apply unvalidated rules to a copy. `allChannels` is true if acl-pubsub-default is allchannels.
   */
  apply(rules: readonly string[], allChannels: boolean): RuleError | null {
    const joined = joinSelectors(rules);
    if (typeof joined === 'string') return { rule: null, message: joined };
    for (const rule of joined) {
      try {
        this.applyRule(rule, allChannels);
      } catch (error) {
        if (!(error instanceof AclRuleError)) throw error;
        return { rule: /^[<>]/.test(rule) ? rule[0] + HIDDEN : rule, message: error.message };
      }
    }
    this.isUnrestricted = this.selectors.some((selector) => selector.allowsAll);
    return null;
  }

  /** Resets this user and applies the rule string `text`, as produced by the `text` getter. Throws if it is invalid. */
  replace(text: string): void {
    const errorText = this.apply(['reset', ...text.split(' ')], false);
    if (errorText !== null) throw new Error(`the description of user ${this.name} is not valid: ${errorText.message}`);
  }

  /** Returns a read-only copy. It can share the selectors, because `replace` and `revokeAll` create new selectors. */
  snapshot(): User {
    return Object.assign(Object.create(User.prototype), this);
  }

  /** Removes all permissions and passwords, for example when the user is deleted. */
  revokeAll(): void {
    this.apply(['reset'], false);
  }

  private applyRule(rule: string, allChannels: boolean): void {
    const word = rule.toLowerCase();
    if (word === 'on') this.isOn = true;
    else if (word === 'off') this.isOn = false;
    else if (word === 'nopass' || word === 'resetpass') {
      this.hasNoPassword = word === 'nopass';
      this.passwords = [];
    } else if (word === 'sanitize-payload') this.sanitizesPayloads = true;
    else if (word === 'skip-sanitize-payload') this.sanitizesPayloads = false;
    else if (word === 'clearselectors') this.selectors = this.selectors.slice(0, 1);
    else if (word === 'reset') this.reset(allChannels);
    else if (rule.startsWith('(')) this.addSelector(rule, allChannels);
    else if (/^[>#]/.test(rule)) this.addPassword(hashOf(rule));
    else if (/^[<!]/.test(rule)) this.removePassword(hashOf(rule));
    else this.selectors[0].apply(rule);
  }

  private reset(allChannels: boolean): void {
    this.isOn = this.hasNoPassword = false;
    this.sanitizesPayloads = true;
    this.passwords = [];
    this.selectors = [this.newSelector(allChannels)];
  }

  private newSelector(allChannels: boolean): Selector {
    return new Selector(this.catalog, allChannels, this.databaseCount);
  }

  private addSelector(rule: string, allChannels: boolean): void {
    const selector = this.newSelector(allChannels);
    for (const one of rule.slice(1, -1).split(' ').filter(Boolean)) {
      // Reject a trailing ')', because it would be parsed as the end of the selector when the user's rule string is
      // read back.
      if (one.endsWith(')')) throw new AclRuleError(EARLY_PARENTHESIS);
      selector.apply(one);
    }
    this.selectors = [...this.selectors, selector];
  }

  private addPassword(hash: string): void {
    if (!this.passwords.includes(hash)) this.passwords = [...this.passwords, hash];
    this.hasNoPassword = false;
  }

  private removePassword(hash: string): void {
    if (!this.passwords.includes(hash)) throw new AclRuleError(NO_SUCH_PASSWORD);
    this.passwords = this.passwords.filter((one) => one !== hash);
  }

  /** Returns true if the user has a password, and `candidates` contains all of its passwords. */
  hasOnlyPasswordsOf(candidates: readonly string[]): boolean {
    const hashes = candidates.map((password) => hashOf(`>${password}`));
    return this.passwords.length > 0 && this.passwords.every((hash) => hashes.includes(hash));
  }

  /** Compares in constant time: the duration does not depend on where a password differs. */
  acceptsPassword(password: Uint8Array): boolean {
    if (this.hasNoPassword) return true;
    const given = createHash('sha256').update(password).digest();
    let fits = false;
    for (const hash of this.passwords) fits = timingSafeEqual(given, Buffer.from(hash, 'hex')) || fits;
    return fits;
  }

  /**
   * Returns true if any selector lets the user read `key` in database `db` (-1 skips the database check). Command
   * permissions count only if `command` names one.
   */
  mayReadKey(key: Buffer, db: number, command?: string): boolean {
    const id = command === undefined ? null : this.catalog.find(command)?.id;
    return this.selectors.some(
      (selector) =>
        (id === null || (id !== undefined && selector.allowsCommand(id))) &&
        !selector.databases.refuses(db) &&
        this.derivedKeys.allows(selector, key, 0, key.length, KEY_USE.read),
    );
  }

  /** The flags that ACL GETUSER shows. */
  get flags(): string[] {
    const payloads = this.sanitizesPayloads ? 'sanitize-payload' : 'skip-sanitize-payload';
    return [this.isOn ? 'on' : 'off', ...(this.hasNoPassword ? ['nopass'] : []), payloads];
  }

  /** The rule string that recreates this user, as in ACL LIST. */
  get text(): string {
    const hashes = this.passwords.map((hash) => `#${hash}`);
    return [...this.flags, ...hashes, this.rightsText].join(' ');
  }

  /** The part of `text` that says which commands, keys, channels and databases are allowed. */
  get rightsText(): string {
    const [own, ...others] = this.selectors;
    return [own.text, ...others.map((one) => `(${one.text})`)].join(' ');
  }

  /**
   * Returns an unregistered user with this user's name and the permissions in `text` (a `rightsText` value). If this
   * server cannot parse `text`, the returned user has no permissions.
   */
  withRights(text: string): User {
    const user = new User(this.name, this.number, this.catalog, false, this.derivedKeys, this.databaseCount);
    if (user.apply(text.split(' '), false) !== null) user.revokeAll();
    return user;
  }
}

/** Returns the password hash of a rule `>password`, `<password`, `#hash` or `!hash`. */
function hashOf(rule: string): string {
  const text = rule.slice(1);
  if (/^[<>]/.test(rule)) return createHash('sha256').update(text, 'latin1').digest('hex');
  if (!HASH.test(text)) throw new AclRuleError(BAD_HASH);
  return text;
}

/**
 * Merges the arguments that form one selector, such as `(+get` and `~a)`, into a single rule. Returns an error message
 * if a parenthesis is not closed.
 */
function joinSelectors(rules: readonly string[]): string[] | string {
  const joined: string[] = [];
  let open = -1;
  for (const rule of rules) {
    if (open >= 0) joined[open] += ` ${rule}`;
    else joined.push(rule);
    if (open < 0 && rule.startsWith('(')) open = joined.length - 1;
    if (open >= 0 && rule.endsWith(')')) open = -1;
  }
  return open < 0 ? joined : `Unmatched parenthesis in acl selector starting at '${joined[open].split(' ')[0]}'.`;
}
