/** The released commits. */
export const RELEASES = ["c5cd3175", "4edbb2b1", "10c51d1d", "71829f28", "c79b34b0", "909b5673"];
