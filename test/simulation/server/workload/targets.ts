/**
 * Aims commands at the keys and members that the preceding commands have used. Commands on random keys would mostly
 * find nothing, and would rarely meet each other. The plan is drawn in the order of time, so no server is asked.
 */
import type { CommandDocArgument } from '../../../../src/engine/api/spec/spec.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { CommandGenerator, type LineContext } from '../../../e2e/fuzz/command-generator.ts';
import { type Payloads, typeOfGroup, type Words } from '../../../e2e/fuzz/sample-keys.ts';

/** A key's prefix and type. */
export const KEY = /^(plain|cache):([\w-]+)\{\w\}$/;

/** This many keys of each type are in use at a time, and twice as many members. */
const HOT_KEYS = 3;
/** The commands after which their first key is usually gone, or soon will be. */
const REMOVES = /^(DEL|DELEX|UNLINK|GETDEL|RENAME|MOVE|P?EXPIRE(AT)?|JSON\.(DEL|FORGET))$/;
const MEMBER = /^(field|member|element|item|pivot)$/;
/** The large samples have the numbers below this one as members. */
const SAMPLE_MEMBERS = 140;
/** A few samples add their members one by one. The oracles copy the whole value each time, so most are cut short. */
const USUAL_SAMPLE_LINES = 10;

export class Targets extends CommandGenerator {
  /** The database of the client whose commands are being drawn. */
  db = 0;
  /** The type of the keys for commands that work on any type. */
  type = 'string';
  private readonly random: SeededChoice;
  /** Scales the share of extreme arguments, most of which end in an error. */
  private readonly extremeFactor: number;
  /** By database and type: the keys that probably have a value, the newest last. */
  private readonly keys = new Map<string, string[]>();
  /** By type, the newest last. */
  private readonly members = new Map<string, string[]>();

  constructor(choice: SeededChoice, payloads: Payloads) {
    super(choice, payloads);
    this.random = choice;
    this.extremeFactor = choice.one([0.05, 0.2, 0.2, 1]);
  }

  /** Returns the keys of a type that are in use, and probably have a value. */
  hotKeys(type: string): readonly string[] {
    return this.keys.get(`${this.db}/${type}`) ?? [];
  }

  override sample(type: string, key: string): Words[] {
    remember(this.keys, `${this.db}/${type}`, key, HOT_KEYS);
    const lines = super.sample(type, key);
    return this.random.chance(0.05) ? lines : lines.slice(0, USUAL_SAMPLE_LINES);
  }

  useMember(type: string, member: string): void {
    remember(this.members, type, member, 2 * HOT_KEYS);
  }

  /** Forgets the keys that a command removes. */
  follow([name, key = '']: Words): void {
    if (/^(FLUSH|SWAPDB)/.test(name)) this.keys.clear();
    const type = REMOVES.test(name) ? KEY.exec(key)?.[2] : undefined;
    if (type === undefined) return;
    const others = this.hotKeys(type).filter((other) => other !== key);
    this.keys.set(`${this.db}/${type}`, others);
  }

  protected override valuesOf(argument: CommandDocArgument, context: LineContext): Words {
    const { random } = this;
    // A block passes the context on to its parts, which scale it themselves.
    if (argument.arguments !== undefined) return super.valuesOf(argument, context);
    const type = typeOfGroup(context.command.spec.group) ?? this.type;
    const own = { ...context, type, extremeShare: context.extremeShare * this.extremeFactor };
    // The fields in the schema of an index are no members, and their commands name no key.
    if (!MEMBER.test(argument.name) || context.command.spec.keys.length === 0) return super.valuesOf(argument, own);
    const known = this.members.get(type);
    if (known !== undefined && random.chance(0.4)) return [random.one(known)];
    const [member] = random.chance(0.15) ? [String(random.between(0, SAMPLE_MEMBERS))] : super.valuesOf(argument, own);
    this.useMember(type, member);
    return [member];
  }
}

function remember(lists: Map<string, string[]>, name: string, item: string, limit: number): void {
  const others = (lists.get(name) ?? []).filter((other) => other !== item);
  lists.set(name, [...others, item].slice(-limit));
}
