/** Overrides for methods whose arguments differ from the argument metadata in the command table. */
import type { Command } from '../../../engine/api/command.ts';
import type { CommandDocArgument } from '../../../engine/api/spec/spec.ts';
import { integer, option, text } from '../../../engine/api/spec-parts.ts';

export interface MethodArgument extends CommandDocArgument {
  arguments?: MethodArgument[];
  /**
   * Set if the value is serialized as JSON. With 'attributes' (vector sets), a string is rejected, and null means no
   * attributes.
   */
  encoding?: 'json' | 'attributes';
  /** Overrides the argument's default name as an option, or as a property of the object that represents its block. */
  property?: string;
  /**
   * The options that this token modifies. The token is inserted between such an option's keyword and value, as in
   * `MAXLEN ~ 1000`, and must follow those options in the argument list.
   */
  qualifies?: string[];
  /** Set for a field of a search index, which may contain a VectorField after the word VECTOR. */
  takesVectorField?: true;
  /** The value that is sent if the call omits this option. */
  defaultValue?: number;
}

/** The fallback for a command without argument metadata: it accepts any arguments. */
const ANY_WORDS: MethodArgument[] = [{ name: 'words', type: 'string', multiple: true, optional: true }];

/** `{ maxlen: 1000, approximately: true }` is `MAXLEN ~ 1000`. */
const TRIM: MethodArgument[] = [
  option('MAXLEN', integer('maxlen')),
  option('MINID', text('minid')),
  { name: 'approximately', type: 'pure-token', token: '~', optional: true, qualifies: ['maxlen', 'minid'] },
  option('LIMIT', integer('count')),
];

/** `{ match: ['a', 'b'] }` is `MATCH a MATCH b`. */
const PREDICATES: MethodArgument[] = ['EXACT', 'MATCH', 'GLOB', 'RE'].map((word) =>
  option(word, { ...text(word.toLowerCase()), multiple: true, multipleToken: true }),
);

/**
 * Overrides for the arguments that match `<command> <argument>`. An array replaces the argument, and an object
 * overrides some of its fields.
 */
const CHANGES: [RegExp, MethodArgument[] | Partial<MethodArgument>][] = [
  [/^x(add|trim) trim$/, TRIM],
  [/^zadd member$/, { property: 'value' }],
  // Redis declares these arguments as integers or strings, but they can be floating-point scores.
  [/^(zincrby increment|z(union|inter)(store)? weight|zrange (start|stop)|zrangestore (min|max))$/, { type: 'double' }],
  // The index is then the property name, as in node-redis: `{ 40: 'value' }`.
  [/^armset index$/, { type: 'string' }],
  [/^argrep predicate$/, PREDICATES],
  [/^json\.\S+ value$/, { encoding: 'json' }],
  // Remove the formatting options, which are meaningless because the method returns a parsed value.
  [/^json\.get (indent|newline|space)$/, []],
  // node-redis sends DIALECT 2 by default, so a query returns the same results through both.
  [/^ft\.(search|aggregate) dialect$/, { defaultValue: 2 }],
  [/^ft\.(create|alter) field$/, { takesVectorField: true }],
  // Both scores use the same keyword in the command, so they need distinct option names.
  [/^ft\.hybrid text-score$/, { property: 'textScoreAs' }],
  [/^ft\.hybrid vector-score$/, { property: 'vectorScoreAs' }],
  [/^v(add|setattr) attributes$/, { encoding: 'attributes' }],
];

/** Returns the arguments of a command's method. */
export function argumentsOf({ fullName, spec, arity }: Command): MethodArgument[] {
  const changed = (argument: CommandDocArgument): MethodArgument[] => {
    const change = CHANGES.find(([pattern]) => pattern.test(`${fullName} ${argument.name}`))?.[1];
    if (Array.isArray(change)) return change;
    return [{ ...argument, arguments: argument.arguments?.flatMap(changed), ...change }];
  };
  return spec.arguments?.flatMap(changed) ?? (arity === fullName.split('|').length ? [] : ANY_WORDS);
}
