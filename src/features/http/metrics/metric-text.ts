/** Writes metrics in the text format of Prometheus. */
export type Labels = Readonly<Record<string, string | number>>;
export type MetricType = 'gauge' | 'counter' | 'summary' | 'histogram';

/** Metrics that have one sample for each item. The site lists them in docs/reference/info.md. */
export interface MetricTable<Item> {
  /** The properties of an item that become its labels. */
  readonly labels: readonly (keyof Item & string)[];
  readonly rows: readonly (readonly [name: string, type: MetricType, help: string, value: (item: Item) => number])[];
}

const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '"': '\\"', '\n': '\\n' };

/** Collects its lines in `text`. It escapes the values of labels, but not names and help texts. */
export class MetricText {
  text = '';

  /** Begins a metric. Its samples follow. */
  begin(name: string, type: MetricType, help: string): void {
    this.text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  }

  sample(name: string, labels: Labels | null, value: number): void {
    this.text += `${name}${labels === null ? '' : labelText(labels)} ${value}\n`;
  }

  /** Writes a metric with one sample. */
  single(name: string, type: MetricType, help: string, value: number): void {
    this.begin(name, type, help);
    this.sample(name, null, value);
  }

  /** Writes a metric with a sample for each item. */
  each<T>(
    name: string,
    type: MetricType,
    help: string,
    items: readonly T[],
    labels: (item: T) => Labels,
    value: (item: T) => number,
  ): void {
    if (items.length === 0) return;
    this.begin(name, type, help);
    for (const item of items) this.sample(name, labels(item), value(item));
  }

  /** Writes all metrics of a table. */
  table<Item>({ labels, rows }: MetricTable<Item>, items: readonly Item[]): void {
    const labelsOf = (item: Item) => Object.fromEntries(labels.map((label) => [label, String(item[label])]));
    for (const [name, type, help, value] of rows) this.each(name, type, help, items, labelsOf, value);
  }
}

function labelText(labels: Labels): string {
  const parts = Object.entries(labels).map(([name, value]) => {
    return `${name}="${String(value).replace(/[\\"\n]/g, (character) => ESCAPES[character])}"`;
  });
  return `{${parts.join(',')}}`;
}
