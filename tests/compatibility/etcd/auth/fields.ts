import { fieldsByMessage, rpcSchemaOf } from "@quorate/protocol";
import { CASES } from "./requests";

/** Fields that never decide who may do something. Values of keys, and how a response looks. */
const WITHOUT_INFLUENCE: ReadonlySet<string> = new Set([
  ...["limit", "revision", "sortOrder", "sortTarget", "serializable", "keysOnly", "countOnly"],
  ...["minModRevision", "maxModRevision", "minCreateRevision", "maxCreateRevision"],
  ...["value", "ignoreValue", "ignoreLease", "physical"],
  ...["result", "createRevision", "modRevision"],
  ...[
    "startRevision",
    "progressNotify",
    "filters",
    "fragment",
    "watchId",
    "cancelRequest",
    "progressRequest",
  ],
  ...["linearizable", "isLearner", "service", "hashedPassword", "options", "noPassword"],
]);

/**
 * Returns the fields of requests that no request of the table has. So a new field must be put into a request
 * there, or into the list above.
 */
export function missingFields(): readonly string[] {
  const used = new Map<string, Set<string>>();
  for (const { operation, request } of CASES) {
    const fields = used.get(operation) ?? new Set();
    used.set(operation, fields);
    collect(request, fields);
  }
  return [...used].flatMap(([operation, fields]) =>
    Object.entries(fieldsByMessage([rpcSchemaOf(operation).request])).flatMap(([message, names]) =>
      names
        .map(lowerCamelCase)
        .filter((name) => !fields.has(name) && !WITHOUT_INFLUENCE.has(name))
        .map((name) => `${operation}: ${message}.${name}`),
    ),
  );
}

function collect(value: object, fields: Set<string>): void {
  for (const [name, inner] of Object.entries(value) as [string, unknown][]) {
    fields.add(name);
    if (typeof inner === "object" && inner !== null && !(inner instanceof Uint8Array)) collect(inner, fields);
  }
}

function lowerCamelCase(name: string): string {
  return name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
