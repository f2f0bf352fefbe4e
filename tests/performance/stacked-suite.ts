import type { ScenarioFigures } from "./measure-scenario";
import type { StackedTarget } from "./stacked-targets";

/** One source of load with its scenarios. `stacked.bench` runs them against all targets in turn. */
export interface Suite {
  readonly scenarioNames: readonly string[];
  /** Gets the targets ready. */
  start(targets: readonly StackedTarget[], cleanUp: AsyncDisposableStack): Promise<Measure>;
}

/** @param scale The length of the measurement, as a multiple of the usual one. */
export type Measure = (
  scenario: string,
  target: StackedTarget,
  options: { readonly scale: number; readonly round: number },
) => Promise<ScenarioFigures>;
