/** Tells code from comments and strings, with rolldown's parser, because TypeScript 7 has no stable compiler API. */
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';

export interface Source {
  /** The path is relative to the project directory, and uses `/`. */
  readonly path: string;
  readonly text: string;
}

export interface Import {
  readonly from: string;
  /** The names of the values that a static import takes from the module. */
  readonly values: readonly string[];
}

function parse({ path, text }: Source): ReturnType<typeof parseSync> {
  const parsed = parseSync(path, text);
  if (parsed.errors.length > 0) throw new SyntaxError(`${path}: ${parsed.errors[0].message}`);
  return parsed;
}

/** Removes the spans, which must not overlap, from the text. Line numbers are preserved. */
function without(text: string, spans: readonly ESTree.Span[]): string {
  let rest = '';
  let at = 0;
  for (const { start, end } of spans.toSorted((a, b) => a.start - b.start)) {
    rest += text.slice(at, start) + text.slice(start, end).replace(/[^\n]+/g, '');
    at = end;
  }
  return rest + text.slice(at);
}

export function withoutComments(source: Source): string {
  return without(source.text, parse(source).comments);
}

/** Returns the text without comments and without prose, which is any string that contains a space. */
function codeOf(source: Source): string {
  const { comments, program } = parse(source);
  const spans: ESTree.Span[] = [...comments];
  const dropProse = (span: ESTree.Span, value: unknown): void => {
    if (typeof value === 'string' && value.includes(' ')) spans.push(span);
  };
  new Visitor({
    Literal: (node) => dropProse(node, node.value),
    JSXText: (node) => dropProse(node, node.value),
    TemplateLiteral({ quasis }) {
      const text = quasis.map(({ value }) => value.raw).join('');
      for (const quasi of quasis) dropProse(quasi, text);
    },
  }).visit(program);
  return without(source.text, spans);
}

/** Returns the matches of a pattern outside comments and prose. Their `input` has the line numbers of the source. */
export function findInCode(source: Source, pattern: RegExp): RegExpExecArray[] {
  // Building the syntax trees of all files would take several seconds.
  if (source.text.search(pattern) < 0) return [];
  return [...codeOf(source).matchAll(new RegExp(pattern, 'gm'))];
}

export function lineOf({ input, index }: RegExpExecArray): number {
  return input.slice(0, index).split('\n').length;
}

/** Returns the imports of a source, including type-only imports, re-exports, and dynamic imports of a fixed path. */
export function importsOf(source: Source): Import[] {
  const { staticImports, staticExports, dynamicImports } = parse(source).module;
  const exported = staticExports.flatMap(({ entries }) => entries.flatMap((entry) => entry.moduleRequest?.value ?? []));
  const dynamic = dynamicImports.flatMap(
    ({ moduleRequest: { start, end } }) => /^'(.*)'$/.exec(source.text.slice(start, end))?.[1] ?? [],
  );
  return [
    ...staticImports.map(({ moduleRequest, entries }) => ({
      from: moduleRequest.value,
      values: entries.flatMap(({ isType, importName, localName }) =>
        isType ? [] : (importName.name ?? localName.value),
      ),
    })),
    ...[...exported, ...dynamic].map((from) => ({ from, values: [] })),
  ];
}
