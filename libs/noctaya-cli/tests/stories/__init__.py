"""Made-up stories against `noctaya run` on a simulated computer; see README.md."""
