/** Where the arguments of a method are not those that the command table describes for the words of its command. */
import type { Command } from '../../../engine/api/command.ts';
import type { CommandDocArgument } from '../../../engine/api/spec/spec.ts';
import { integer, option, text } from '../../../engine/api/spec-parts.ts';

export interface MethodArgument extends CommandDocArgument {
  arguments?: MethodArgument[];
  /** It is a value that is sent as JSON. Attributes are no string, and null stands for none. */
  encoding?: 'json' | 'attributes';
  /** Its name in an object that stands for its block, or as an option, if that is not the usual one. */
  property?: string;
  /** Its token stands between the token and the value of one of these options, which it follows in the list. */
  qualifies?: string[];
  /** The value that is sent if the call omits this option. */
  defaultValue?: number;
}

/** A command without a description of its arguments takes any words. */
const ANY_WORDS: MethodArgument[] = [{ name: 'words', type: 'string', multiple: true, optional: true }];

/** `{ maxlen: 1000, approximately: true }` is `MAXLEN ~ 1000`. */
const TRIM: MethodArgument[] = [
  option('MAXLEN', integer('maxlen')),
  option('MINID', text('minid')),
  { name: 'approximately', type: 'pure-token', token: '~', optional: true, qualifies: ['maxlen', 'minid'] },
  option('LIMIT', integer('count')),
];

/** What replaces the arguments that match `<command> <argument>`: other arguments, or some of their fields. */
const CHANGES: [RegExp, MethodArgument[] | Partial<MethodArgument>][] = [
  [/^x(add|trim) trim$/, TRIM],
  [/^zadd member$/, { property: 'value' }],
  // Redis calls these integers or strings, but they may be scores.
  [/^(zincrby increment|z(union|inter)(store)? weight|zrange (start|stop)|zrangestore (min|max))$/, { type: 'double' }],
  [/^json\.\S+ value$/, { encoding: 'json' }],
  // A value has no layout.
  [/^json\.get (indent|newline|space)$/, []],
  // node-redis sends DIALECT 2 by default, so a query returns the same results through both.
  [/^ft\.(search|aggregate) dialect$/, { defaultValue: 2 }],
  // All scores are named by the same word.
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
