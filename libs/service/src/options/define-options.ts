import { Command, CommanderError, Option as CommanderOption } from "commander";
import * as z from "zod";
import { QUORATE_VERSION } from "../telemetry/version";
import {
  ConfigurationError,
  InformationRequest,
  type BrokenRule,
  type ConfigurationProblem,
  type OptionSummary,
} from "./configuration-error";

/** One option, which a flag or a variable sets. */
export interface OptionDefinition<Schema extends z.ZodType = z.ZodType> {
  /** Checks and converts the text; see `schemas.ts`. A `z.boolean()` makes a switch. */
  readonly schema: Schema;
  /** One line for the help text and the reference: the purpose, and what happens at the limit. */
  readonly description: string;
  /** Unit of a number: `ms`, `bytes`. */
  readonly unit?: string;
  /** An option without a default is required, unless its schema is optional. The schema checks the default too. */
  readonly default?: z.output<Schema>;
  /** Name of the flag without the dashes. Default: the option's name in kebab-case. */
  readonly flag?: string;
  /** Name of the variable. Default: `QUORATE_` and the option's name in upper snake case. */
  readonly env?: string;
  /** The value never appears in errors or in the help text. */
  readonly secret?: boolean;
}

export type OptionDefinitions = Readonly<Record<string, OptionDefinition>>;

/** The validated values of the options `D`. */
export type OptionsOf<D extends OptionDefinitions> = {
  readonly [Name in keyof D]: z.output<D[Name]["schema"]>;
};

/** Returns those of `options` that `definitions` defines. */
export function valuesOf<D extends OptionDefinitions>(definitions: D, options: OptionsOf<D>): OptionsOf<D> {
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
  /** Checks rules between options. Returns a sentence for each broken rule. */
  readonly check?: (options: OptionsOf<D>) => readonly BrokenRule[];
}

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Reads the options of a program. A flag wins over its variable, which wins over the default.
 *
 * @param argv Arguments without the program: `process.argv.slice(2)`.
 * @returns Frozen options.
 * @throws {ConfigurationError} Options are invalid.
 * @throws {InformationRequest} `--help` or `--version` was given.
 */
export type OptionsParser<D extends OptionDefinitions> = (
  argv: readonly string[],
  env: Environment,
) => Readonly<OptionsOf<D>>;

/** Returns the parser for a program's options. The definitions also make the help text. */
export function defineOptions<const D extends OptionDefinitions>(
  program: ProgramDefinition<D>,
): OptionsParser<D> {
  const settings = Object.entries(program.options).map(([name, option]) => settingOf(name, option));
  return (argv, env) => {
    const flags = readFlags(program, settings, argv);
    const problems: ConfigurationProblem[] = [];
    const values: Record<string, unknown> = {};
    for (const setting of settings) {
      const given = givenFor(setting, flags, env);
      const parsed = setting.option.schema.safeParse(switchValue(setting, given.value));
      if (parsed.success) values[setting.name] = parsed.data;
      else problems.push(problemOf(setting, given, parsed.error));
    }
    if (problems.length > 0) throw new ConfigurationError(problems);
    const options = Object.freeze(values) as OptionsOf<D>;
    const broken = program.check?.(options) ?? [];
    if (broken.length > 0) {
      throw new ConfigurationError(
        broken.map((rule) => ({
          source: "",
          given: undefined,
          ...(typeof rule === "string" ? { allowed: rule } : rule),
        })),
      );
    }
    return options;
  };
}

/**
 * Returns the options of this process, or ends it. Help and version go to standard output, with exit code 0. Errors go to
 * standard error, with their exit code.
 */
export function optionsOfProcess<Options>(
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

interface Setting {
  readonly name: string;
  readonly flag: string;
  readonly env: string;
  readonly isSwitch: boolean;
  readonly option: OptionDefinition;
}

interface Given {
  readonly source: string;
  /** `undefined` if neither a value nor a default exists. */
  readonly value: unknown;
}

/** Returns the name of an option's flag, without the dashes: `data-dir` for `dataDir`. */
export function flagName(name: string): string {
  return name.replace(/([a-z0-9])([A-Z])/g, "$1-$2").toLowerCase();
}

function settingOf(name: string, option: OptionDefinition): Setting {
  const words = flagName(name);
  return {
    name,
    flag: option.flag ?? words,
    env: option.env ?? `QUORATE_${words.replaceAll("-", "_").toUpperCase()}`,
    isSwitch: option.schema instanceof z.ZodBoolean,
    option,
  };
}

function readFlags(
  program: ProgramIdentity,
  settings: readonly Setting[],
  argv: readonly string[],
): ReadonlyMap<string, unknown> {
  let output = "";
  const flags = new Map<string, unknown>();
  const command = new Command(program.name)
    .description(program.description)
    .version(program.version ?? QUORATE_VERSION)
    .configureOutput({ writeOut: (text) => (output += text), writeErr: () => undefined })
    .exitOverride(); // throws instead of ending the process
  for (const setting of settings) {
    for (const declared of commanderOptions(setting)) {
      command.addOption(declared);
      command.on(`option:${declared.name()}`, (value: string | null) => {
        flags.set(setting.flag, setting.isSwitch ? !declared.negate : value);
      });
    }
  }
  try {
    command.parse(argv, { from: "user" });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (error.exitCode === 0) throw new InformationRequest(output, settings.map(summaryOf));
    throw new ConfigurationError([
      { source: "", given: undefined, allowed: error.message.replace(/^error: /, "") },
    ]);
  }
  return flags;
}

function commanderOptions(setting: Setting): CommanderOption[] {
  const help = helpOf(setting);
  if (!setting.isSwitch) return [new CommanderOption(`--${setting.flag} <value>`, help)];
  return [
    new CommanderOption(`--${setting.flag}`, help),
    new CommanderOption(`--no-${setting.flag}`).hideHelp(), // also overrides the variable
  ];
}

function summaryOf({ flag, env, isSwitch, option }: Setting): OptionSummary {
  return {
    flag,
    env,
    isSwitch,
    description: option.description,
    allowed: allowedBy(option.schema),
    unit: option.unit,
    default: option.secret === true ? undefined : option.default,
    isRequired: option.default === undefined && !option.schema.safeParse(undefined).success,
  };
}

/** Returns the description of the allowed values. An optional schema has it in the schema that it wraps. */
function allowedBy(schema: z.ZodType): string | undefined {
  if (schema.description !== undefined || !(schema instanceof z.ZodOptional)) return schema.description;
  return allowedBy(schema.unwrap() as z.ZodType);
}

function helpOf(setting: Setting): string {
  const { description, env, isSwitch, allowed, unit, default: byDefault, isRequired } = summaryOf(setting);
  const facts = [`env ${env}`];
  if (!isSwitch && allowed !== undefined)
    facts.unshift(unit === undefined ? allowed : `${allowed}, in ${unit}`);
  if (byDefault !== undefined) facts.push(`default ${printed(byDefault)}`);
  if (isRequired) facts.push("required");
  return `${description} (${facts.join("; ")})`;
}

function givenFor(setting: Setting, flags: ReadonlyMap<string, unknown>, env: Environment): Given {
  if (flags.has(setting.flag)) return { source: `--${setting.flag}`, value: flags.get(setting.flag) };
  const fromEnv = env[setting.env];
  // Compose files and manifests leave an option out by an empty variable.
  if (fromEnv !== undefined && fromEnv !== "") return { source: setting.env, value: fromEnv };
  return { source: `--${setting.flag} or ${setting.env}`, value: setting.option.default };
}

const SWITCH_WORDS: ReadonlyMap<unknown, boolean> = new Map([
  ["true", true],
  ["1", true],
  ["false", false],
  ["0", false],
]);

function switchValue(setting: Setting, value: unknown): unknown {
  return setting.isSwitch ? (SWITCH_WORDS.get(value) ?? value) : value;
}

function problemOf(setting: Setting, { source, value }: Given, error: z.ZodError): ConfigurationProblem {
  const allowed = allowedBy(setting.option.schema);
  const needs =
    allowed === undefined ? error.issues.map((issue) => issue.message).join(", ") : `needs ${allowed}`;
  if (value === undefined) return { source, given: undefined, allowed: `is required, ${needs}` };
  return { source, given: setting.option.secret === true ? undefined : printed(value), allowed: needs };
}

function printed(value: unknown): string {
  if (Array.isArray(value)) return value.map(printed).join(",");
  return typeof value === "string" ? value : (JSON.stringify(value) ?? String(value));
}
