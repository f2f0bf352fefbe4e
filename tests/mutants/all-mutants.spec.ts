import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { transformSync } from "@swc/core";
import { MUTANTS } from "./all-mutants";
import { mutate, mutatedSource, MutantError } from "./mutant";

const root = resolve(__dirname, "../..");

describe("planted bugs", () => {
  it("have unique names, and a check that may catch them", () => {
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
    for (const { name, suites } of MUTANTS) expect([name, suites.length > 0]).toEqual([name, true]);
  });

  it("name the simulation, or the reason why it can't catch them", () => {
    for (const { name, suites, unsimulated } of MUTANTS)
      expect([name, suites.includes("simulation")]).toEqual([name, unsimulated === undefined]);
  });

  it.each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
    "%s still fits its source",
    (_, mutant) => {
      const source = mutatedSource(root, mutant);
      expect(source).not.toBe(mutatedSource(root, { ...mutant, replace: mutant.find }));
      const options = { jsc: { parser: { syntax: "typescript" }, target: "es2024" } } as const;
      expect(() => transformSync(source, options)).not.toThrow();
    },
  );

  it("name existing suites", () => {
    const suites = new Set(
      MUTANTS.flatMap(({ suites: named }) => named.filter((suite) => suite.startsWith("unit:"))),
    );
    for (const suite of suites) {
      const [project, pattern] = suite.slice("unit:".length).split("/") as [string, string | undefined];
      const specs = ["libs", "services"]
        .map((group) => join(root, group, project, "src"))
        .filter((directory) => existsSync(directory))
        .flatMap((directory) => readdirSync(directory, { recursive: true, encoding: "utf8" }))
        .filter((path) => path.endsWith(".spec.ts") && path.includes(pattern ?? ""));
      expect([suite, specs.length > 0]).toEqual([suite, true]);
    }
  });

  it("are refused if their text doesn't occur exactly once", () => {
    const mutation = { file: "a.ts", find: "x", replace: "y" };
    expect(mutate("1 x 2", mutation)).toBe("1 y 2");
    for (const source of ["x x", ""]) expect(() => mutate(source, mutation)).toThrow(MutantError);
  });
});
