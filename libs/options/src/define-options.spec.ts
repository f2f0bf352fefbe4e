import * as z from "zod";
import { ConfigurationError, InformationRequest, type OptionSummary } from "./configuration-error";
import { defineOptions } from "./define-options";
import { integer, listOf, matching, onOrOff, oneOf, text } from "./schemas";

const parse = defineOptions({
  name: "quorate-node",
  description: "Runs a node",
  version: "1.2.3",
  options: {
    electionTimeoutMs: {
      schema: integer(10, 60_000),
      description: "How long to wait",
      unit: "ms",
      default: 1000,
    },
    servers: { schema: listOf(text()), description: "Where the brokers are", default: ["nats://localhost"] },
    cluster: { schema: matching(/[a-z]+/, "lower-case letters"), description: "The cluster's name" },
    fast: { schema: onOrOff(), description: "Skips nothing", default: false },
    logLevel: {
      schema: oneOf("debug", "info"),
      description: "What to log",
      default: "info",
      flag: "log",
      env: "LOG",
    },
    password: { schema: z.string().min(8).optional(), description: "For the broker", secret: true },
    ratio: { schema: integer(0, 1), description: "A part", default: 1 },
  },
  check: (options) =>
    options.fast && options.electionTimeoutMs > 5000
      ? ["--fast needs an election timeout of at most 5000 ms"]
      : [],
});

function errorOf(argv: readonly string[], env: Record<string, string> = {}): ConfigurationError {
  try {
    parse(argv, env);
  } catch (error) {
    if (error instanceof ConfigurationError) return error;
    throw error;
  }
  throw new ConfigurationError([]);
}

describe("defineOptions", () => {
  it("returns frozen defaults with the types of the schemas", () => {
    const options = parse(["--cluster", "a"], {});
    const level: "debug" | "info" = options.logLevel;
    expect(options).toEqual({
      electionTimeoutMs: 1000,
      servers: ["nats://localhost"],
      cluster: "a",
      fast: false,
      logLevel: level,
      ratio: 1,
    });
    expect(Object.isFrozen(options)).toBe(true);
  });

  it("prefers a flag to its variable, and a variable to the default", () => {
    const env = {
      QUORATE_CLUSTER: "env",
      QUORATE_ELECTION_TIMEOUT_MS: "20",
      QUORATE_FAST: "1",
      LOG: "debug",
    };
    expect(parse([], env)).toMatchObject({
      cluster: "env",
      electionTimeoutMs: 20,
      fast: true,
      logLevel: "debug",
    });
    expect(
      parse(["--cluster=flag", "--election-timeout-ms", "30", "--no-fast", "--log", "info"], env),
    ).toMatchObject({
      cluster: "flag",
      electionTimeoutMs: 30,
      fast: false,
      logLevel: "info",
    });
  });

  it("ignores an empty variable", () => {
    expect(parse(["--cluster", "a"], { QUORATE_ELECTION_TIMEOUT_MS: "" }).electionTimeoutMs).toBe(1000);
  });

  it("splits lists at commas", () => {
    expect(parse(["--cluster", "a", "--servers", "x, y"], {}).servers).toEqual(["x", "y"]);
  });

  it("lists all invalid values with the allowed ones", () => {
    const env = { QUORATE_FAST: "maybe", QUORATE_PASSWORD: "hunter2" };
    const error = errorOf(
      ["--election-timeout-ms", "5", "--log=loud", "--servers", "a,,b", "--ratio", "2"],
      env,
    );
    expect(error.message.split("\n")).toEqual([
      "Cannot start with these options:",
      '  --election-timeout-ms: given "5", needs a whole number from 10 to 60000',
      '  --servers: given "a,,b", needs a list with commas, each some text',
      "  --cluster or QUORATE_CLUSTER: is required, needs lower-case letters",
      '  QUORATE_FAST: given "maybe", needs true or false',
      '  --log: given "loud", needs one of debug, info',
      expect.stringMatching(/^ {2}QUORATE_PASSWORD: Too small/),
      '  --ratio: given "2", needs a whole number from 0 to 1',
    ]);
    expect(error.message).not.toContain("hunter2");
  });

  it.each([
    ["--servers", "nats://svc:hunter2@a,,nats://svc:hun/hunter2@b"],
    ["--server=nats://svc:hunter2@a"],
  ])("shows no password of a refused address: %s", (...words) => {
    const { message } = errorOf(["--cluster", "a", ...words], {});
    expect(message).toContain("nats://…@a");
    expect(message).not.toContain("hunter2");
  });

  it.each(["1e3", "0x10", "1.5", " 5", "12345678901234567890"])(
    "does not take %j for a whole number",
    (given) => {
      expect(errorOf(["--cluster", "a", `--election-timeout-ms=${given}`]).problems).toHaveLength(1);
    },
  );

  it("checks rules between options after each single option", () => {
    expect(errorOf(["--cluster", "a", "--fast", "--election-timeout-ms", "6000"]).message).toContain(
      "--fast needs an election timeout of at most 5000 ms",
    );
  });

  it("refuses unknown flags, further arguments and flags without a value", () => {
    expect(errorOf(["--clusterr", "a"]).message).toContain("unknown option '--clusterr'");
    expect(errorOf(["--cluster", "a", "extra"]).message).toContain("too many arguments");
    expect(errorOf(["--cluster"]).message).toContain("argument missing");
  });

  it("shows flags, variables, defaults and allowed values in the help text", () => {
    let help = "";
    try {
      parse(["--help"], {});
    } catch (error) {
      if (error instanceof InformationRequest) help = error.text.replace(/\s+/g, " ");
    }
    expect(help).toContain("Usage: quorate-node");
    expect(help).toContain(
      "--election-timeout-ms <value> How long to wait (a whole number from 10 to 60000, in ms; " +
        "env QUORATE_ELECTION_TIMEOUT_MS; default 1000)",
    );
    expect(help).toContain("The cluster's name (lower-case letters; env QUORATE_CLUSTER; required)");
    expect(help).toContain("--log <value> What to log (one of debug, info; env LOG; default info)");
    expect(() => parse(["--version"], {})).toThrow(InformationRequest);
  });

  it("returns its options as data with the help text, without defaults of secrets", () => {
    const parseLogin = defineOptions({
      name: "login",
      description: "Logs in",
      version: "1.2.3",
      options: {
        timeoutMs: { schema: integer(1, 9), description: "How long to wait", unit: "ms", default: 5 },
        password: { schema: text(), description: "For the broker", secret: true, default: "hunter2" },
      },
    });
    let options: readonly OptionSummary[] = [];
    try {
      parseLogin(["--help"], {});
    } catch (error) {
      if (error instanceof InformationRequest) ({ options } = error);
    }
    expect(options).toEqual([
      {
        flag: "timeout-ms",
        env: "QUORATE_TIMEOUT_MS",
        aliases: [],
        isSwitch: false,
        description: "How long to wait",
        allowed: "a whole number from 1 to 9",
        unit: "ms",
        default: 5,
        isRequired: false,
      },
      expect.objectContaining({ flag: "password", default: undefined, isRequired: false }),
    ]);
  });
});

describe("the spellings of an option", () => {
  const parseNames = defineOptions({
    name: "names",
    description: "Has an alias",
    options: {
      ttl: {
        schema: integer(1, 9).optional(),
        description: "How long",
        alias: { flag: "ttl-ms", schema: integer(1, 60_000).transform((ms) => ms / 1000) },
      },
      join: { schema: text().optional(), description: "Whom", preset: "any" },
      fast: { schema: onOrOff(), description: "How", default: true },
    },
  });

  it.each<[string[], Record<string, string>, object]>([
    [["--ttl-ms", "500"], { QUORATE_TTL: "2" }, { ttl: 0.5 }],
    [["--ttl", "1", "--ttl-ms", "500"], {}, { ttl: 1 }],
    [[], { QUORATE_TTL: "1", QUORATE_TTL_MS: "invalid" }, { ttl: 1 }],
    [[], { QUORATE_TTL: "", QUORATE_TTL_MS: "500" }, { ttl: 0.5 }],
    [["--ttl-ms=60000"], {}, { ttl: 60 }],
    [["--join", "--fast=false"], {}, { join: "any", fast: false }],
    [["--join", "a", "--no-fast"], {}, { join: "a", fast: false }],
    [["--fast", "off"], {}, { fast: false }],
    [["--fast"], { QUORATE_FAST: "false" }, { fast: true }],
  ])("reads %j with %j as %j", (argv, env, expected) => {
    expect(parseNames(argv, env)).toMatchObject(expected);
  });

  it("lists the variables of all names", () => {
    expect(parseNames.variables).toEqual(["QUORATE_TTL", "QUORATE_TTL_MS", "QUORATE_JOIN", "QUORATE_FAST"]);
  });

  it("an error names what the user typed, and the values of that name", () => {
    const needs = 'given "0", needs a whole number from 1 to 60000';
    expect(() => parseNames(["--ttl-ms=0"], {})).toThrow(`--ttl-ms: ${needs}`);
    expect(() => parseNames([], { QUORATE_TTL_MS: "0" })).toThrow(`QUORATE_TTL_MS: ${needs}`);
    expect(() => parseNames(["--fast=maybe"], {})).toThrow('--fast: given "maybe", needs true or false');
  });
});
