import { hideCredentials, hideQuotedCredentials } from "@quorate/base";

/** One option with an invalid value. */
export interface ConfigurationProblem {
  /**
   * The flag or environment variable, such as `--port` or `QUORATE_PORT`. Empty if the problem is an invalid
   * combination of options.
   */
  readonly source: string;
  /** The value as text; `undefined` if it is missing or a secret. */
  readonly given: string | undefined;
  /** The allowed values, or the rule that is broken. */
  readonly allowed: string;
  /**
   * Set if the problem may be transient: the value may be right, but what it names isn't there yet, such as a
   * file on a late mount or a DNS record.
   */
  readonly isTransient?: boolean;
}

/**
 * Describes an invalid combination of options. It is either the error message alone, or an object with the
 * message in `allowed` and the flag `isTransient`.
 */
export type BrokenRule = string | Pick<ConfigurationProblem, "allowed" | "isTransient">;

/** A process was started with invalid options. The message lists all problems, one per line. */
export class ConfigurationError extends Error {
  override readonly name = "ConfigurationError";
  readonly code = "configuration";

  constructor(readonly problems: readonly ConfigurationProblem[]) {
    super(
      `Cannot start with these options:\n${problems.map((problem) => `  ${formatProblem(problem)}`).join("\n")}`,
    );
  }

  /**
   * The process's exit code: 64 if all problems are transient, and otherwise 2. Quorate's systemd units
   * restart a process after exit code 64, but not after 2.
   */
  get exitCode(): 2 | 64 {
    return this.problems.every(({ isTransient }) => isTransient === true) ? 64 : 2;
  }
}

/** One option as the help text shows it. */
export interface OptionSummary {
  /** The name of the flag, without the leading dashes. */
  readonly flag: string;
  /** The name of the option's environment variable. */
  readonly env: string;
  /** Other names of the option. */
  readonly aliases: readonly Pick<OptionSummary, "flag" | "env">[];
  /** True if the option is a boolean that needs no value: `--flag` and `--no-flag`. */
  readonly isSwitch: boolean;
  readonly description: string;
  /**
   * The allowed values, as a phrase that can follow "needs" in an error message, such as "a whole number".
   */
  readonly allowed: string | undefined;
  readonly unit: string | undefined;
  /** The default value; `undefined` if there is none, or if the option is a secret. */
  readonly default: unknown;
  readonly isRequired: boolean;
}

/**
 * Thrown when the user has given `--help` or `--version`. It carries the text to print, and is no failure.
 */
export class InformationRequest extends Error {
  override readonly name = "InformationRequest";
  readonly code = "information";

  /**
   * @param text The help text or the version.
   * @param options All options of the program, for the reference documentation.
   */
  constructor(
    readonly text: string,
    readonly options: readonly OptionSummary[] = [],
  ) {
    super("Help or version was requested");
  }
}

function formatProblem({ source, given, allowed }: ConfigurationProblem): string {
  const rule = hideQuotedCredentials(allowed);
  const message = given === undefined ? rule : `given ${JSON.stringify(hideCredentials(given))}, ${rule}`;
  return source === "" ? message : `${source}: ${message}`;
}
