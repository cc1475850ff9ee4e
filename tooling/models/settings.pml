/* A run's settings come from the environment, so that one compiled verifier plays all counter-checks. */
hidden byte without, writesMax, faultsMax;

inline readSettings() {
  c_code {
    without = atoi(getenv("WITHOUT"));
    writesMax = atoi(getenv("WRITES"));
    faultsMax = atoi(getenv("FAULTS"));
  }
}
