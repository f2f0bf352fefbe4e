// Lets Stryker change one core at random, and runs the specs beside that core. README.md has the command.
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import jestConfig from "../jest.config.cjs";

const { CORE: core = "lifecycle", SHARE: share = "1", SEED: seed = "1" } = process.env;
const folder = `libs/${core}/src`;
const isDrawn = (place) =>
  createHash("sha256").update(`${seed} ${place}`).digest().readUInt16BE() < share * 0x10000;
const linesOf = (file) =>
  Array.from(readFileSync(file, "utf8").split("\n").keys(), (at) => `${file}:${at + 1}-${at + 1}`);
const files = readdirSync(folder, { recursive: true })
  .filter((name) => name.endsWith(".ts") && !name.endsWith(".spec.ts"))
  .map((name) => `${folder}/${name}`);

const { rootDir, ...project } = jestConfig.projects.find(({ displayName }) => displayName === core);
// The random clusters would take most of the time.
project.testMatch = project.testMatch.filter((path) => !path.includes("random-cluster"));

export default {
  mutate: Number(share) === 1 ? files : files.flatMap(linesOf).filter(isDrawn),
  // A spec should not repeat each sentence of the code.
  mutator: { excludedMutations: ["StringLiteral"] },
  testRunner: "jest",
  // Stryker works in a copy of the repository.
  jest: {
    config: {
      ...JSON.parse(JSON.stringify(project).replaceAll(rootDir, "<rootDir>")),
      testEnvironment: "node",
    },
    enableFindRelatedTests: false,
  },
  ignorePatterns: ["dist", "docs", "services", ".nx"],
  tempDirName: ".stryker",
  disableTypeChecks: false,
  reporters: ["clear-text"],
  clearTextReporter: { reportTests: false, logTests: false },
  thresholds: { break: 90 },
};
