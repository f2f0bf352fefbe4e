import { QUORATE_VERSION } from "@quorate/telemetry";
import { Command, CommanderError, Option as CommanderOption } from "commander";
import * as z from "zod";
import {
  ConfigurationError,
  InformationRequest,
  type BrokenRule,
  type ConfigurationProblem,
  type OptionSummary,
} from "./configuration-error";

/** The definition of one option, which a command-line flag or an environment variable sets. */
export interface OptionDefinition<Schema extends z.ZodType = z.ZodType> {
  /**
   * Checks and converts the option's text value. See `schemas.ts`. With `z.boolean()`, the option is a
   * switch: a flag that needs no value.
   */
  readonly schema: Schema;
  /**
   * One line for the help text and the reference manual. It states the option's purpose and, for a limit,
   * what happens when the limit is reached.
   */
  readonly description: string;
  /** Unit of a number: `ms`, `bytes`. */
  readonly unit?: string;
  /**
   * The default value. An option without one is required, unless its schema is optional. The schema checks
   * and converts the default too.
   */
  readonly default?: z.output<Schema>;
  /** Name of the flag without the dashes. Default: the option's name in kebab-case. */
  readonly flag?: string;
  /** The name of the environment variable. Default: `QUORATE_` and the flag's name in upper snake case. */
  readonly env?: string;
  /**
   * A second name for the option, with its own flag and `QUORATE_*` environment variable. If both flags or
   * both variables are set, the main name wins.
   */
  readonly alias?: Alias<z.output<Schema>>;
  /**
   * The value that the option takes when its flag is given without a value. Setting this makes the flag's
   * value optional.
   */
  readonly preset?: string;
  /** If true, the value never appears in errors or in the help text. */
  readonly secret?: boolean;
  /**
   * True if the value may contain a password, as a URL may. An invalid value is then left out of error
   * messages altogether, because it can't be parsed to hide only the password.
   */
  readonly mayHoldPassword?: boolean;
}

/** Another name of an option, with its own syntax for values. */
interface Alias<Value = unknown> {
  readonly flag: string;
  /**
   * The schema that parses values given under the alias, in place of the option's own schema. Both schemas
   * produce the same type.
   */
  readonly schema: z.ZodType<Value>;
}

export type OptionDefinitions = Readonly<Record<string, OptionDefinition>>;

/** The validated values of the options `D`. */
export type OptionsOf<D extends OptionDefinitions> = {
  readonly [Name in keyof D]: z.output<D[Name]["schema"]>;
};

/** Picks from `options` the values that `definitions` defines. */
export function pickOptions<D extends OptionDefinitions>(
  definitions: D,
  options: OptionsOf<D>,
): OptionsOf<D> {
  return Object.fromEntries(Object.keys(definitions).map((name) => [name, options[name]])) as OptionsOf<D>;
}

interface ProgramIdentity {
  /** The command that a user types. */
  readonly name: string;
  readonly description: string;
  /** Shown by `--version`. Default: the version of Quorate. */
  readonly version?: string;
}

export interface ProgramDefinition<D extends OptionDefinitions> extends ProgramIdentity {
  readonly options: D;
  /** Checks combinations of options. Returns an error message for each invalid combination. */
  readonly check?: (options: OptionsOf<D>) => readonly BrokenRule[];
}

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Reads the options of a program. A flag wins over its environment variable, which wins over the default.
 *
 * @param argv Arguments without the program: `process.argv.slice(2)`.
 * @returns Frozen options.
 * @throws {ConfigurationError} Options are invalid.
 * @throws {InformationRequest} `--help` or `--version` was given.
 */
export interface Parser<Options> {
  (argv: readonly string[], env: Environment): Options;
  /** The names of all environment variables that the parser reads. */
  readonly variables: readonly string[];
}

export type OptionsParser<D extends OptionDefinitions> = Parser<Readonly<OptionsOf<D>>>;

/** Returns the parser for a program's options. The definitions also make the help text. */
export function defineOptions<const D extends OptionDefinitions>(
  program: ProgramDefinition<D>,
): OptionsParser<D> {
  const resolvedOptions = Object.entries(program.options).map(([name, option]) =>
    resolveOption(name, option),
  );
  const parse = (argv: readonly string[], env: Environment): OptionsOf<D> => {
    const flagValues = readFlags(program, resolvedOptions, argv);
    const problems: ConfigurationProblem[] = [];
    const values: Record<string, unknown> = {};
    for (const resolvedOption of resolvedOptions) {
      const rawValue = findRawValue(resolvedOption, flagValues, env);
      const parseResult = rawValue.schema.safeParse(parseIfBooleanFlag(resolvedOption, rawValue.value));
      if (parseResult.success) values[resolvedOption.name] = parseResult.data;
      else problems.push(toProblem(resolvedOption, rawValue, parseResult.error));
    }
    if (problems.length > 0) throw new ConfigurationError(problems);
    const options = Object.freeze(values) as OptionsOf<D>;
    const brokenRules = program.check?.(options) ?? [];
    if (brokenRules.length > 0) {
      throw new ConfigurationError(
        brokenRules.map((rule) => ({
          source: "",
          given: undefined,
          ...(typeof rule === "string" ? { allowed: rule } : rule),
        })),
      );
    }
    return options;
  };
  const envVariableNames = resolvedOptions.flatMap((setting) =>
    [setting, ...setting.aliases].map(({ env }) => env),
  );
  return Object.assign(parse, { variables: envVariableNames });
}

/**
 * Parses the options of this process, or exits. Help and version go to standard output, with exit code 0.
 * Errors go to standard error, with their exit code.
 */
export function parseOptionsOrExit<Options>(
  parse: (argv: readonly string[], env: Environment) => Options,
): Options {
  try {
    return parse(process.argv.slice(2), process.env);
  } catch (error) {
    if (error instanceof InformationRequest) {
      process.stdout.write(error.text);
      process.exit(0);
    }
    if (error instanceof ConfigurationError) {
      process.stderr.write(`${error.message}\n`);
      process.exit(error.exitCode);
    }
    throw error;
  }
}

/** One name of an option, as a flag and as an environment variable. */
interface OptionName extends Alias {
  readonly env: string;
}

/** An option's definition, together with its final flag name, environment variable and aliases. */
interface ResolvedOption extends OptionName {
  readonly name: string;
  readonly aliases: readonly OptionName[];
  readonly isSwitch: boolean;
  readonly option: OptionDefinition;
}

/** The unparsed value of an option, and the flag or variable that it came from. */
interface RawValue {
  readonly source: string;
  /** `undefined` if neither a value nor a default exists. */
  readonly value: unknown;
  /**
   * The schema that parses the value: that of the option, or that of the alias under which the value was
   * given.
   */
  readonly schema: z.ZodType;
}

/** Returns the name of an option's flag, without the dashes: `data-dir` for `dataDir`. */
export function flagName(name: string): string {
  return name.replace(/([a-z0-9])([A-Z])/g, "$1-$2").toLowerCase();
}

function envVariableName(flag: string): string {
  return `QUORATE_${flag.replaceAll("-", "_").toUpperCase()}`;
}

function resolveOption(name: string, option: OptionDefinition): ResolvedOption {
  const { schema, flag = flagName(name), env = envVariableName(flag), alias } = option;
  return {
    name,
    flag,
    env,
    schema,
    aliases: alias === undefined ? [] : [{ ...alias, env: envVariableName(alias.flag) }],
    isSwitch: option.schema instanceof z.ZodBoolean,
    option,
  };
}

function readFlags(
  program: ProgramIdentity,
  resolvedOptions: readonly ResolvedOption[],
  argv: readonly string[],
): ReadonlyMap<string, unknown> {
  let helpOutput = "";
  const flagValues = new Map<string, unknown>();
  const command = new Command(program.name)
    .description(program.description)
    .version(program.version ?? QUORATE_VERSION)
    .configureOutput({ writeOut: (text) => (helpOutput += text), writeErr: () => undefined })
    .exitOverride(); // throws instead of ending the process
  for (const resolvedOption of resolvedOptions) {
    for (const { flag } of [resolvedOption, ...resolvedOption.aliases]) {
      for (const commanderOption of commanderOptions(resolvedOption, flag)) {
        command.addOption(commanderOption);
        command.on(`option:${commanderOption.name()}`, (value: string | null | undefined) => {
          flagValues.set(flag, value ?? resolvedOption.option.preset ?? !commanderOption.negate);
        });
      }
    }
  }
  try {
    command.parse(argv, { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) throw new InformationRequest(helpOutput, resolvedOptions.map(summarizeOption));
    throw new ConfigurationError([
      { source: "", given: undefined, allowed: error.message.replace(/^error: /, "") },
    ]);
  }
  return flagValues;
}

function commanderOptions(resolvedOption: ResolvedOption, flag: string): CommanderOption[] {
  const valuePlaceholder = resolvedOption.option.preset === undefined ? " <value>" : " [value]";
  const commanderOption = new CommanderOption(
    `--${flag}${resolvedOption.isSwitch ? "" : valuePlaceholder}`,
    formatHelp(resolvedOption),
  );
  commanderOption.hideHelp(flag !== resolvedOption.flag);
  if (!resolvedOption.isSwitch) return [commanderOption];
  commanderOption.optional = true; // accepts --switch=false, without showing a value in the help text
  // --no-FLAG also overrides the environment variable.
  return [commanderOption, new CommanderOption(`--no-${flag}`).hideHelp()];
}

function summarizeOption({ flag, env, aliases, isSwitch, option }: ResolvedOption): OptionSummary {
  return {
    flag,
    env,
    aliases,
    isSwitch,
    description: option.description,
    allowed: describeAllowedValues(option.schema),
    unit: option.unit,
    default: option.secret === true ? undefined : option.default,
    isRequired: option.default === undefined && !option.schema.safeParse(undefined).success,
  };
}

/**
 * Returns the description of the values that a schema allows. For an optional or transformed schema, the
 * description is taken from the wrapped schema.
 */
function describeAllowedValues(schema: z.ZodType): string | undefined {
  if (schema.description !== undefined) return schema.description;
  if (schema instanceof z.ZodPipe) return describeAllowedValues(schema.in as z.ZodType);
  return schema instanceof z.ZodOptional ? describeAllowedValues(schema.unwrap() as z.ZodType) : undefined;
}

function formatHelp(resolvedOption: ResolvedOption): string {
  const {
    description,
    env,
    isSwitch,
    allowed,
    unit,
    default: defaultValue,
    isRequired,
  } = summarizeOption(resolvedOption);
  const details = [`env ${env}`];
  if (!isSwitch && allowed !== undefined)
    details.unshift(unit === undefined ? allowed : `${allowed}, in ${unit}`);
  if (defaultValue !== undefined) details.push(`default ${formatValue(defaultValue)}`);
  if (isRequired) details.push("required");
  for (const { flag } of resolvedOption.aliases) details.push(`also --${flag}`);
  return `${description} (${details.join("; ")})`;
}

function findRawValue(
  resolvedOption: ResolvedOption,
  flagValues: ReadonlyMap<string, unknown>,
  env: Environment,
): RawValue {
  const { aliases, option } = resolvedOption;
  for (const { flag, schema } of [resolvedOption, ...aliases])
    if (flagValues.has(flag)) return { source: `--${flag}`, value: flagValues.get(flag), schema };
  for (const { env: source, schema } of [resolvedOption, ...aliases]) {
    const value = env[source];
    // An empty variable counts as unset, because Compose files and manifests leave an option out that way.
    if (value !== undefined && value !== "") return { source, value, schema };
  }
  return {
    source: `--${resolvedOption.flag} or ${resolvedOption.env}`,
    value: option.default,
    schema: option.schema,
  };
}

/** The values that etcd accepts for a boolean flag, plus "on" and "off". */
const BOOLEAN_VALUES: ReadonlyMap<unknown, boolean> = new Map([
  ...["true", "True", "TRUE", "t", "T", "1", "on"].map((word) => [word, true] as const),
  ...["false", "False", "FALSE", "f", "F", "0", "off"].map((word) => [word, false] as const),
]);

function parseIfBooleanFlag(resolvedOption: ResolvedOption, value: unknown): unknown {
  return resolvedOption.isSwitch ? (BOOLEAN_VALUES.get(value) ?? value) : value;
}

function toProblem(
  resolvedOption: ResolvedOption,
  { source, value, schema }: RawValue,
  error: z.ZodError,
): ConfigurationProblem {
  const allowed = describeAllowedValues(schema);
  const requirementText =
    allowed === undefined ? error.issues.map((issue) => issue.message).join(", ") : `needs ${allowed}`;
  if (value === undefined) return { source, given: undefined, allowed: `is required, ${requirementText}` };
  return {
    source,
    given:
      resolvedOption.option.secret === true || resolvedOption.option.mayHoldPassword === true
        ? undefined
        : formatValue(value),
    allowed: requirementText,
  };
}

function formatValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(formatValue).join(",");
  return typeof value === "string" ? value : (JSON.stringify(value) ?? String(value));
}

/**
 * Returns a comma-separated list of flags: one for each option in `names` whose value is set and not false.
 */
export function listSetFlags<Options>(options: Options, names: readonly (keyof Options & string)[]): string {
  return names.flatMap((name) => (options[name] ? `--${flagName(name)}` : [])).join(", ");
}
