"""The templates and configurations in tests/data on both agents, and generated function calls in comparison with Go and Sprig."""

import os
import subprocess
from pathlib import Path

import cases
import configs
import pytest
from oracle import no_sanitizer
from servers import TOP, OpenBao, new_database


@pytest.fixture(scope="module")
def results(scratch, selected):
    database, bao = new_database(scratch, "corpus-database"), OpenBao(scratch, "corpus")
    try:
        database.start()
        bao.start()
        cases.provision(bao.vault(), database)
        return {agent: cases.run_all([name for name, who in selected(test_template) if who == agent], scratch, bao.vault(), **options)
                for agent, options in (("ours", {}), ("reference", {"program": bao.program, "mode": "agent"}))}
    finally:
        bao.stop()
        database.stop()


# A case "by contract" states what only our agent promises.
@pytest.mark.parametrize("name, agent", [(name, agent) for name in cases.names() for agent in ("ours", "reference")
                                         if agent == "ours" or cases.load(f"{name}.json").get("by") != "contract"])
def test_template(results, name, agent):
    assert not results[agent][name], "\n".join(results[agent][name])


@pytest.mark.parametrize("name, agent", [(name, agent) for name in configs.names() for agent in ("ours", "reference")
                                         if agent == "ours" or configs.is_safe_to_start(name)])
def test_configuration(scratch, name, agent):
    assert not list(configs.check_ours(name) if agent == "ours" else configs.check_theirs(scratch, name))


@no_sanitizer("it runs the unit test of the normal build")
def test_generated_calls_give_the_results_of_go(tmp_path):
    """COMPAT_SEED selects other calls. The Go release is the one that TEMPLATES.md names, because it decides the Unicode tables."""
    with (tmp_path / "cases.json").open("w") as file:
        subprocess.run([f"{TOP}/tests/lib/install/go.sh", "run", ".", "cases", os.environ.get("COMPAT_SEED", "1"), "60000"],
                       stdout=file, check=True, cwd=Path(__file__).parent / "go", env={**os.environ, "GO_RELEASE": "1.26.3"})
    run = subprocess.run(["make", "-C", TOP, "unit", "ONLY=unit/test_template_functions"], check=False,
                         env={**os.environ, "FUNCTION_CASES": file.name}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert run.returncode == 0, run.stdout.decode(errors="replace")[-20000:]
