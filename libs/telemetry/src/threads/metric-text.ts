/** A time series: the samples of one metric with the same labels, apart from a histogram's `le`. */
export interface Series {
  readonly labels: Readonly<Record<string, string>>;
  /** The sample's value. For a histogram, its count. */
  value: number;
  /** For a histogram, the sum of all observed values. */
  sum: number;
  /** The cumulative buckets of a histogram: each count includes those of the buckets before it. */
  readonly buckets: { readonly bound: number; readonly count: number }[];
}

export interface MetricFamily {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  /**
   * The family's time series. The key consists of the metric name and the labels, so it is unique across all
   * families.
   */
  readonly series: Map<string, Series>;
}

/**
 * Parses the Prometheus text that `MetricRegistry.text` writes. The concatenated texts of several registries
 * are accepted too.
 */
export function parseMetricText(text: string): MetricFamily[] {
  const families = new Map<string, MetricFamily>();
  let family: MetricFamily | undefined;
  let help = "";
  for (const line of text.split("\n")) {
    const [, keyword, name = "", argument = ""] = /^# (HELP|TYPE) (\S+) (.*)$/s.exec(line) ?? [];
    if (keyword === "HELP") help = unescapeText(argument);
    else if (keyword === "TYPE")
      family = families.getOrInsert(name, { name, type: argument, help, series: new Map() });
    else if (family !== undefined) addSample(family, line);
  }
  return [...families.values()];
}

function addSample(family: MetricFamily, line: string): void {
  const [, name, labelText = "", valueText] = /^([\w:]+)(?:\{(.*)\})? (\S+)$/s.exec(line) ?? [];
  if (name === undefined) return;
  const pairs = labelText.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g);
  const { le, ...labels } = Object.fromEntries(
    Array.from(pairs, ([, label, value]) => [label!, unescapeText(value!)]),
  );
  const key = family.name + JSON.stringify(labels);
  const series = family.series.getOrInsert(key, { labels, value: 0, sum: 0, buckets: [] });
  const value = Number(valueText);
  if (le !== undefined) series.buckets.push({ bound: le === "+Inf" ? Infinity : Number(le), count: value });
  else if (name === `${family.name}_sum`) series.sum = value;
  else series.value = value;
}

function unescapeText(text: string): string {
  return text.replace(/\\(.)/g, (_escape, character: string) => (character === "n" ? "\n" : character));
}
