import { fieldsByMessage } from "@quorate/wire";
import type { NatsMethod } from "./api-methods";

/**
 * Returns what discovery announces of a service: the fields of each request, by the name of its message, and of the messages in it. A
 * newer client sends a new field only if all gateways know it.
 */
export function requestFieldsOf(methods: readonly NatsMethod[]): Readonly<Record<string, string>> {
  const requests = methods.flatMap(({ json }) => (json === undefined ? [] : [json.request]));
  const fields = Object.entries(fieldsByMessage(requests));
  return Object.fromEntries(fields.map(([message, names]) => [message, names.join(" ")]));
}
