// Decodes OTLP export requests independently of the SDK that encoded them. The numeric arguments are the
// protobuf field numbers of opentelemetry-proto.
import { ProtobufFields } from "./protobuf-fields";

type Attributes = Readonly<Record<string, unknown>>;

interface ExportedItem {
  /** The attributes of the process, such as `service.name`. */
  readonly resource: Attributes;
  readonly attributes: Attributes;
}

/** The ids of a span in hexadecimal. An id is empty if there is none. */
interface SpanIds {
  readonly traceId: string;
  readonly spanId: string;
}

const SPAN_KINDS = ["unspecified", "internal", "server", "client", "producer", "consumer"] as const;
const SPAN_STATUSES = ["unset", "ok", "error"] as const;
const TEMPORALITY_CUMULATIVE = 2;

export interface ExportedSpan extends ExportedItem, SpanIds {
  readonly parentId: string;
  readonly traceState: string;
  readonly name: string;
  readonly kind: (typeof SPAN_KINDS)[number];
  readonly status: (typeof SPAN_STATUSES)[number];
  readonly statusMessage: string;
  readonly links: readonly SpanIds[];
  readonly events: readonly { readonly name: string; readonly attributes: Attributes }[];
}

/** One data point of a metric. */
export interface ExportedMetric extends ExportedItem {
  readonly name: string;
  readonly unit: string;
  /**
   * "counter" is a cumulative, monotonic OTLP sum, and "histogram" a cumulative histogram. Any other sum or
   * histogram is "other".
   */
  readonly type: "gauge" | "counter" | "histogram" | "other";
  /** The data point's value. For a histogram, its count. */
  readonly value: number;
  readonly histogram?: { readonly sum: number; readonly bounds: number[]; readonly counts: number[] };
}

export interface ExportedLog extends ExportedItem, SpanIds {
  readonly severity: number;
  readonly severityText: string;
  readonly body: unknown;
}

export function decodeSpans(request: Buffer): ExportedSpan[] {
  return decodeItems(request, (span, resource) => ({
    resource,
    ...decodeSpanIds(span, 1),
    traceState: span.text(3),
    parentId: span.text(4, "hex"),
    name: span.text(5),
    kind: SPAN_KINDS[span.integer(6)]!,
    attributes: decodeAttributes(span, 9),
    events: span
      .messages(11)
      .map((event) => ({ name: event.text(2), attributes: decodeAttributes(event, 3) })),
    links: span.messages(13).map((link) => decodeSpanIds(link, 1)),
    statusMessage: span.message(15).text(2),
    status: SPAN_STATUSES[span.message(15).integer(3)]!,
  }));
}

export function decodeMetrics(request: Buffer): ExportedMetric[] {
  return decodeItems(request, (metric, resource) => {
    const commonFields = { resource, name: metric.text(1), unit: metric.text(3) };
    const decodeNumberPoints = (data: ProtobufFields, type: ExportedMetric["type"]): ExportedMetric[] =>
      data.messages(1).map((point) => ({
        ...commonFields,
        type,
        attributes: decodeAttributes(point, 7),
        value: point.doubles(4)[0] ?? point.fixed64s(6)[0] ?? NaN,
      }));
    const gauge = metric.message(5);
    const sum = metric.message(7);
    const histogram = metric.message(9);
    return [
      ...decodeNumberPoints(gauge, "gauge"),
      ...decodeNumberPoints(
        sum,
        sum.integer(2) === TEMPORALITY_CUMULATIVE && sum.integer(3) === 1 ? "counter" : "other",
      ),
      ...histogram.messages(1).map((point): ExportedMetric => ({
        ...commonFields,
        type: histogram.integer(2) === TEMPORALITY_CUMULATIVE ? "histogram" : "other",
        attributes: decodeAttributes(point, 9),
        value: point.fixed64s(4)[0] ?? 0,
        histogram: { sum: point.doubles(5)[0] ?? 0, counts: point.fixed64s(6), bounds: point.doubles(7) },
      })),
    ];
  }).flat();
}

export function decodeLogs(request: Buffer): ExportedLog[] {
  return decodeItems(request, (record, resource) => ({
    resource,
    severity: record.integer(2),
    severityText: record.text(3),
    body: decodeAnyValue(record.message(5)),
    attributes: decodeAttributes(record, 6),
    ...decodeSpanIds(record, 9),
  }));
}

/**
 * Decodes the items of an export request. The requests of all signals group their items by resource, and then
 * by scope.
 */
function decodeItems<Item>(
  request: Buffer,
  decode: (item: ProtobufFields, resource: Attributes) => Item,
): Item[] {
  return new ProtobufFields(request).messages(1).flatMap((group) => {
    const resource = decodeAttributes(group.message(1), 1);
    return group.messages(2).flatMap((scope) => scope.messages(2).map((item) => decode(item, resource)));
  });
}

function decodeSpanIds(message: ProtobufFields, firstField: number): SpanIds {
  return { traceId: message.text(firstField, "hex"), spanId: message.text(firstField + 1, "hex") };
}

function decodeAttributes(message: ProtobufFields, field: number): Attributes {
  return Object.fromEntries(
    message.messages(field).map((pair) => [pair.text(1), decodeAnyValue(pair.message(2))]),
  );
}

function decodeAnyValue(value: ProtobufFields): unknown {
  if (value.has(1)) return value.text(1);
  if (value.has(2)) return value.integer(2) === 1;
  if (value.has(3)) return value.integer(3);
  if (value.has(4)) return value.doubles(4)[0];
  if (value.has(5)) return value.message(5).messages(1).map(decodeAnyValue);
  return value.has(6) ? decodeAttributes(value.message(6), 1) : undefined;
}
