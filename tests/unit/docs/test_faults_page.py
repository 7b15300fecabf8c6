from toolchain.manual.faults import PAGE, page


def test_the_page_of_faults_is_up_to_date():
    assert PAGE.read_text() == page(), "write it again: make generate"
