"""What `etcd restore` shows before it asks."""


def lines_with(word, text):
    return [line for line in text.splitlines() if word in line]


def erase_etcd(machine):
    machine.member = None
    machine.files.clear()


def test_question_has_the_state_of_each_node_and_names_those_that_lose_var(project, memory):
    memory["cp2"].services["etcd"] = ("Failed", False, "disk full")
    erase_etcd(memory["cp3"])
    question = project.question()
    assert "no leader" in lines_with("cp1 (192.0.2.1):", question)[0]
    assert "disk full" in lines_with("cp2 (192.0.2.2):", question)[0]
    (erased,) = lines_with("/var", question)
    assert "cp1, cp2" in erased and "cp3" not in erased
    assert "lose their etcd data" in question and "discovery" in question and " kept " in question
    assert not any(word in question for word in ("WARNING", "CORRUPT", "install disk"))


def test_control_planes_without_data_have_nothing_to_erase_or_save(project, memory):
    for node in memory.control_planes:
        erase_etcd(memory[node.name])
    shown = project.restore().err
    assert not any(word in shown for word in ("WARNING", "/var", " kept "))
    assert memory.changes == ["EtcdRecover cp1", "Bootstrap cp1"]


def test_working_etcd_gets_a_warning(project):
    (warning,) = lines_with("WARNING", project.question("--discard-current"))
    assert "leader" in warning


def test_corrupt_alarm_is_shown_with_the_smaller_repair(project, memory):
    memory.etcd.alarms.append((memory["cp2"].member.id, "CORRUPT"))
    assert "rejoin" in lines_with("CORRUPT", project.question())[0]


def test_control_planes_with_workloads_get_a_warning(project):
    project.lose_quorum()
    project.stack["allowSchedulingOnControlPlanes"] = True
    (warning,) = lines_with("WARNING", project.question())
    assert "talosctl -n ADDRESS cp" in warning


def test_data_that_is_not_saved_gets_one_warning(project, tmp_path, default_snapshots):
    project.lose_quorum()
    del project.stack["backup"]
    (warning,) = lines_with("WARNING", project.restore(project.lose_state()).err)
    assert "--identity" in warning
    assert not (tmp_path / "backups").exists()
