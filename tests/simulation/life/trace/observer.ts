/** Set while traces are recorded. It gets what the simulated commands print. */
export const observer: { printed?: (...what: unknown[]) => void } = {};
