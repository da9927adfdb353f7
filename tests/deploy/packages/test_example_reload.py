"""A reader of EXAMPLE.md who reloads the agent again does not wait for the rate limit."""

from box import wait_until
from manual import has_rotated, replace_all, tutorial_steps
from reader_box import DOC, image, paste  # noqa: F401
from servers import free_port


def test_a_second_reload_rotates_at_once(own_box, debs, paste):  # noqa: F811
    box = own_box.box
    box.install(debs)
    # The box shares this machine's network, so it uses free ports in place of the packaged ones.
    plain, https, metrics = (free_port() for _ in range(3))
    box.sh(f"sed -i s/:8271/:{metrics}/ {DOC}/examples/agent.hcl")
    box.put("/etc/default/notesd", f'NOTESD_LISTEN="http://127.0.0.1:{plain} https://127.0.0.1:{https}"\n')
    box.drop_in("notesd.socket", f"[Socket]\nListenStream=\nListenStream=127.0.0.1:{plain}\nListenStream=127.0.0.1:{https}\n")
    for script, expected in tutorial_steps(replace_all(box.sh(f"cat {DOC}/EXAMPLE.md"), {":5000": f":{plain}", ":5443": f":{https}"})):
        paste(script, expected)
        if "systemctl reload" in script:
            wait_until("notesd to switch", lambda: has_rotated(paste(f"curl -s http://localhost:{plain}/metrics")))

    before = own_box.versions()
    paste("systemctl reload leasekeeperd")
    wait_until("the second rotation", lambda: all(own_box.versions()[name] > before[name] for name in ("db", "tls")))
    assert "(mint_burst)" not in box.messages("-u leasekeeperd")
