/** Generates the reference of the INFO fields and metrics that Redis and redis_exporter lack. */
import { CORE_DESCRIPTIONS, type FieldDescriptions } from '../../src/engine/stats/info-fields.ts';
import { SLOW_CALLS } from '../../src/features/http/metrics/command-metrics.ts';
import { INFO_METRICS } from '../../src/features/http/metrics/info-metrics.ts';
import { RAFT_METRICS } from '../../src/features/http/metrics/raft-metrics.ts';
import { SKEIN_METRICS } from '../../src/features/http/metrics/skein-metrics.ts';
import { FEATURES } from '../../src/features/list.ts';

/** The descriptions of the core and of all features, by section. */
export const INFO_DESCRIPTIONS: Readonly<Record<string, FieldDescriptions>> = {
  ...CORE_DESCRIPTIONS,
  ...Object.fromEntries(
    FEATURES.features
      .flatMap(({ info = [] }) => info)
      .flatMap(({ name, descriptions }) => (descriptions === undefined ? [] : [[name, descriptions]])),
  ),
};

const code = (name?: string): string => (name === undefined ? '' : `\`${name}\``);
const table = (head: string[], rows: string[][]): string =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

/** Returns the reference as Markdown. */
export function infoReference(): string {
  const metricOf = new Map(INFO_METRICS.map(([field, name]) => [field, name]));
  const sections = Object.entries(INFO_DESCRIPTIONS).flatMap(([section, descriptions]) => {
    // The values in a shard's line have the names of fields, but not their metrics.
    const rows = Object.entries(descriptions).map(([field, text]) => [
      code(field),
      text,
      section === 'shards' ? '' : code(metricOf.get(field)),
    ]);
    return [`## INFO ${section}`, table(['Field', 'Meaning', 'Metric'], rows)];
  });
  const described = new Set(Object.values(INFO_DESCRIPTIONS).flatMap(Object.keys));
  const others = [
    ...[...SKEIN_METRICS, SLOW_CALLS, ...RAFT_METRICS].flatMap(({ labels, rows }) =>
      rows.map(([name, type, help]) => [code(name), type, labels.map(code).join(', '), help]),
    ),
    ...INFO_METRICS.filter(([field, name]) => name.startsWith('skein_') && !described.has(field)).map(
      ([field, name, type]) => [code(name), type, '', `The INFO field ${code(field)}, in seconds.`],
    ),
  ];
  return [...sections, '## Other metrics', table(['Metric', 'Type', 'Labels', 'Meaning'], others)].join('\n\n');
}
