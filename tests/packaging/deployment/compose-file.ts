import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { repositoryRoot } from "../../harness/repository";

export const COMPOSE_DIRECTORY = join(repositoryRoot, "infra/compose");

type Variables = Readonly<Record<string, string>>;

/** The parts of a service that tests read. */
export interface ComposeService {
  readonly image: string;
  readonly command: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly string[];
  readonly volumes?: readonly string[];
  readonly networks: readonly string[];
  readonly depends_on?: readonly string[];
  readonly restart?: string;
  readonly stop_grace_period?: string;
}

export interface ComposeFile {
  readonly services: Readonly<Record<string, ComposeService>>;
  readonly networks?: Readonly<Record<string, unknown>>;
  readonly volumes?: Readonly<Record<string, unknown>>;
}

/**
 * Reads a compose file like Docker Compose with only these variables set.
 *
 * @throws {Error} A variable has no default.
 */
export function readComposeFile(name: string, variables: Variables = {}): ComposeFile {
  const content: unknown = parse(readFileSync(join(COMPOSE_DIRECTORY, name), "utf8"), { merge: true });
  return withVariables(name, content, variables) as ComposeFile;
}

function withVariables(name: string, value: unknown, variables: Variables): unknown {
  if (Array.isArray(value)) return value.map((item) => withVariables(name, item, variables));
  if (typeof value === "object" && value !== null)
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [key, withVariables(name, item, variables)]),
    );
  if (typeof value !== "string") return value;
  return value.replace(/\$\{([^}]*)\}/g, (_, inner: string) => {
    const [, variable = "", fallback] = /^([A-Z][A-Z0-9_]*):-(.*)$/.exec(inner) ?? [];
    if (fallback === undefined) throw new Error(`${name}: \${${inner}} has no default`);
    return variables[variable] ?? fallback;
  });
}
